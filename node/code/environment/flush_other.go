//go:build !linux

package environment

// flush does nothing: nodes run on Linux alone.
func flush(string) error { return nil }
