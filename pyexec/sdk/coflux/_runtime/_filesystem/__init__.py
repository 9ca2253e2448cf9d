"""Tracks and protects the files that the user's code opens."""
