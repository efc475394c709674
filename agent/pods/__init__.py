"""The interfaces of Pods, and what the controller and the container runtime say about them."""
