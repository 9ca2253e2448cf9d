"""Events: messages that a running task or workflow waits for by key."""
