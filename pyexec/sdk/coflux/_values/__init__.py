"""Converts arguments and results to and from the wire format."""
