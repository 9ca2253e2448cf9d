//go:build !portable

package environment

import (
	"os"

	"golang.org/x/sys/unix"
)

// flush syncs the file system that contains dir, so that a power failure cannot leave an
// environment that only appears complete.
func flush(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
