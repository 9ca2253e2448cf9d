"""Ends an execution after a cancellation, a timeout or its result, and lets it clean up."""
