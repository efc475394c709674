"""What all parts of the agent may use."""
