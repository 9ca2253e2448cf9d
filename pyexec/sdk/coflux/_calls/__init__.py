"""Identifies the calls that a function makes, and finds those that it has mishandled."""
