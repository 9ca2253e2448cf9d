//go:build !portable

package pyexec

import "os"

// canFork reports whether the supervisor has fork servers.
const canFork = true

// tempRoot returns the directory in which a TempDir is created.
func tempRoot() string { return os.TempDir() }
