"""The fork server, which creates executors."""
