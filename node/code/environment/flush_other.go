//go:build !linux

package environment

// flush does nothing, because nodes run only on Linux.
func flush(string) error { return nil }
