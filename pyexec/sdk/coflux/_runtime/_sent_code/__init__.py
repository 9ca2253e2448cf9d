"""Loads the code that a notebook or script has sent with a call."""
