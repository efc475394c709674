"""What all other parts use. It knows neither Kubernetes nor OVN."""
