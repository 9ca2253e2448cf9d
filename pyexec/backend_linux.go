//go:build !portable

package pyexec

// canFork reports whether the supervisor has fork servers.
const canFork = true
