package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// RemoveTree removes a directory, even if another user owns the directory or files in it.
func RemoveTree(dir string) error {
	err := AsOwner(dir, func() error { return removeOwned(dir) })
	if err == nil {
		return nil
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		_ = AsOwner(path, func() error { return removeOwned(path) }) // the final RemoveAll reports any error
	}
	return os.RemoveAll(dir)
}

// removeOwned removes a directory even if the execution has removed its own read permission.
func removeOwned(dir string) error {
	if os.RemoveAll(dir) == nil {
		return nil
	}
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		// This function is called before the directory is read, and again with an error if it
		// cannot be read.
		if e != nil && e.IsDir() && err == nil {
			if info, err := e.Info(); err == nil && info.Mode()&0o700 != 0o700 { // other users may have files in it and need their permissions
				os.Chmod(path, 0o700)
			}
		}
		return nil
	})
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		os.RemoveAll(filepath.Join(dir, e.Name()))
	}
	return os.Remove(dir) // RemoveAll reads the parent, which the owner may not be allowed to do
}

// Do calls f with the user's file permissions. All access to files that the user's processes own or
// supply paths to goes through it. Otherwise an execution could make the node read its own keys, or
// write anywhere. The permissions apply to one thread, so f must not delegate work to other
// goroutines.
func (u *User) Do(f func() error) error {
	if u == nil {
		return f()
	}
	return withFileIDs(u.UID, u.GID, u.Groups, f)
}

// MakeDir creates a directory owned by the user inside one owned by this program, which becomes
// world-readable.
func (u *User) MakeDir(dir string) error {
	parent := filepath.Dir(dir)
	err := os.Chmod(parent, os.ModeSticky|0o733)
	if err == nil {
		err = u.Do(func() error { return errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)) }) // regardless of the umask
	}
	return errors.Join(err, os.Chmod(parent, 0o755))
}

// Reserve lets only the user's primary group traverse a directory that this program owns.
func (u *User) Reserve(dir string) error {
	// An owner may choose among its own groups without CAP_CHOWN.
	err := withFileIDs(os.Geteuid(), u.GID, nil, func() error { return os.Chown(dir, -1, u.GID) })
	if err != nil {
		return fmt.Errorf("cannot reserve %s for user %s: %w", dir, u.Name, err)
	}
	return os.Chmod(dir, 0o710)
}

// Remove removes a directory that may contain files owned by the user.
func (u *User) Remove(dir string) error { return RemoveTree(dir) }

// CheckAccess returns an error if the user cannot access a directory.
func (u *User) CheckAccess(dir string) error {
	return u.Do(func() error {
		for current, rest := "/", dir; rest != ""; {
			if _, err := os.Stat(current + "/."); err != nil {
				return fmt.Errorf("user %s cannot access %s, because %s is not accessible to other users: choose another --data-dir, or grant access with 'chmod o+x %s'", u.Name, dir, current, current)
			}
			var next string
			next, rest, _ = strings.Cut(strings.TrimPrefix(rest, "/"), "/")
			current = filepath.Join(current, next)
		}
		return nil
	})
}

// Open opens a file whose path was supplied by one of the user's processes.
func (u *User) Open(path string) (f *os.File, err error) {
	err = u.Do(func() error {
		f, err = os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a pipe would block forever
		return err
	})
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, fmt.Errorf("%s is not a file", path)
	}
	return f, nil
}
