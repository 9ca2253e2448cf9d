"""Only a setting makes the application import this module."""
