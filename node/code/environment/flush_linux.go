package environment

import (
	"os"

	"golang.org/x/sys/unix"
)

// flush writes everything to the disk that a directory lies on, so that a power cut leaves no environment that only looks whole.
func flush(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
