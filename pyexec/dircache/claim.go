package dircache

import (
	"os"
	"time"
)

// claimTimeout is how long a claim lasts after its process has died.
const claimTimeout = time.Minute

// claim creates a file and keeps it fresh, or returns fs.ErrExist if another process does. It keeps
// workers that start together from all writing the same gigabytes. Two claims only waste that work.
func claim(path string) (release func(), err error) {
	if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()).Abs() > claimTimeout {
		_ = os.Remove(path) // another process may be faster
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return func() {}, err
	}
	file.Close()
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-time.After(claimTimeout / 6):
				touch(path)
			case <-done:
				return
			}
		}
	}()
	return func() {
		close(done)
		_ = os.Remove(path) // or it expires
	}, nil
}
