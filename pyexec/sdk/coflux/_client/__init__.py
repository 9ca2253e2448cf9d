"""The HTTP client for programs outside of a run."""
