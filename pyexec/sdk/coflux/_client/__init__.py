"""The HTTP client for programs outside of a run, and the jobs and outbox of the frameworks."""
