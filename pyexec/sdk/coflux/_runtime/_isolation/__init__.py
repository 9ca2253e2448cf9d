"""Detects changes that would cross a call in plain Python, but stay in one process."""
