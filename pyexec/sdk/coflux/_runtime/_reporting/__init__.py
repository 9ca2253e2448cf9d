"""Describes the error of a failed execution, with its traceback and hints."""
