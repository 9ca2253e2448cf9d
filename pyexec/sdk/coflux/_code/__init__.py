"""Snapshots, hashes and import hooks for the user's code."""
