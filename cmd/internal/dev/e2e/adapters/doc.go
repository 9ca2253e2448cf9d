// Package adapters tests nodes with Python packages that pip installs. It needs a package index.
package adapters
