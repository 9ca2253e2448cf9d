//go:build !linux || portable

package workdir

import (
	"os"
	"strings"
)

// tempRoot returns the directory in which a TempDir is created. The default TMPDIR of macOS is so
// long that the sockets of multiprocessing would exceed the limit of 103 characters.
func tempRoot() string {
	if strings.HasPrefix(os.TempDir(), "/var/folders/") {
		return "/tmp"
	}
	return os.TempDir()
}
