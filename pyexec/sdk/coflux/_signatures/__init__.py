"""Derives schemas, manifests and argument conversions from function signatures."""
