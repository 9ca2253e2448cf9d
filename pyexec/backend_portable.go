//go:build !linux || portable

package pyexec

// canFork reports whether the supervisor has fork servers.
const canFork = false
