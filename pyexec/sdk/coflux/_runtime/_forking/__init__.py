"""Checks that a process is safe to fork, and makes forks cheap. _fork_server.py uses it."""
