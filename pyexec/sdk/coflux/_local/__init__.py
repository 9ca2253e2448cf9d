"""Runs workflows outside of a mesh, for scripts and tests."""
