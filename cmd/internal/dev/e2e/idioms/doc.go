// Package idioms compares common Python programs under python and on a node.
package idioms
