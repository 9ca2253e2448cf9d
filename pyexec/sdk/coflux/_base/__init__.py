"""What all other modules use: the platform, messages to the node, and the current execution."""
