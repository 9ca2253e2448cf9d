"""The processes that a node starts: discovery, the fork server and executors."""
