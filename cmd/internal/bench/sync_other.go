//go:build !linux

package bench

import "os"

// fdatasync only lets the package compile. Benchmarks run on Linux.
func fdatasync(f *os.File) error { return f.Sync() }
