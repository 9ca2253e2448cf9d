"""Runs one execution: a call, a batch or a trigger poll."""
