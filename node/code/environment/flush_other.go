//go:build !linux && !darwin

package environment

// flush does nothing, because nodes run only on Linux and macOS.
func flush(string) error { return nil }
