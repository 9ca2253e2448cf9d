//go:build !portable

package workdir

import "os"

// tempRoot returns the directory in which a TempDir is created.
func tempRoot() string { return os.TempDir() }
