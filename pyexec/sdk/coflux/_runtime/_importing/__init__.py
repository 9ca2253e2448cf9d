"""Imports the user's modules, and keeps the process safe to fork."""
