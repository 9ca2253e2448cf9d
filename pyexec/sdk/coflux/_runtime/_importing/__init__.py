"""Imports the user's modules, and preserves what their top-level code has set up."""
