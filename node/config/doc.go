// Package config defines the settings of a node, validates them, and derives the addresses that the
// node listens on and advertises.
package config
