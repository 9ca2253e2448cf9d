//go:build darwin || (linux && portable)

package environment

import (
	"os"
	"syscall"
)

// flush syncs all file systems, because macOS has no syncfs. Syncing dir then empties the cache of
// its drive.
func flush(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	syscall.Sync()
	return f.Sync()
}
