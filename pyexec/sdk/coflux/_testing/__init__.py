"""The fixture of the pytest plugin: runs workflows on a real node, in the process of a test."""
