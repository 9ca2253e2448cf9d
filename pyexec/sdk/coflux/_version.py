"""The versions of the package and of its protocol."""

__version__ = "0.11.0"

API_VERSION = "0.11"

# A node recognizes this package by this line, among others of the same name.
PROJECT = "coflux-node"
