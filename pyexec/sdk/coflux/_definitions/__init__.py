"""What a task or workflow declares: its options and limits, and its entry in the manifest."""
