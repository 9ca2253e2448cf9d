"""Converts values to and from the wire format, and computes their keys."""
