"""The versions of the package and of its protocol."""

# It follows the protocol. It is not the product's version, which `coflux version` prints.
__version__ = "0.11.0"

API_VERSION = "0.11"

# A node uses this line to distinguish this package from others with the same name.
PROJECT = "coflux-node"
