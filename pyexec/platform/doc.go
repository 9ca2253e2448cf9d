// Package platform selects one of a node's two backends, and has the system calls that several
// packages share.
//
// The Linux backend is for production. The portable backend is for development on macOS, and uses
// only what both systems have. Its files have the build constraint "!linux || portable", so that
// tests on Linux run the code that a Mac runs:
//
//	x_linux.go     "!portable"           the Linux backend
//	x_portable.go  "!linux || portable"  the portable backend
//	x_darwin.go                          constants and single calls of macOS
//	x_emulated.go  "linux && portable"   the same constants and calls, for tests on Linux
package platform
