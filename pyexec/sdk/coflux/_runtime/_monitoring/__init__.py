"""Captures the output, figures and spans of an execution."""
