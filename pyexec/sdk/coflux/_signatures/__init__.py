"""Derives schemas and argument conversions from function signatures."""
