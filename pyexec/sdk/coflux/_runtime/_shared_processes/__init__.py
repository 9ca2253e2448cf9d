"""Runs concurrent calls in one process: @task(share_process=)."""
