"""Imports the user's modules once, to describe their targets and plan later imports."""
