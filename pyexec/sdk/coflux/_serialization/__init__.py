"""Writes and loads pickles, and computes the keys of values."""
