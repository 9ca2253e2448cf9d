"""Decides whether a failed attempt of a task with once= may have had its effect."""
