//go:build !portable

package confine

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// withFileIDs calls f with the given file system credentials on the current thread. The rest of the
// thread's identity is unchanged, so that the user cannot send it signals during the call.
func withFileIDs(uid, gid int, groups []int, f func() error) (err error) {
	savedGroups, err := unix.Getgroups()
	if err != nil {
		return fmt.Errorf("cannot read the groups of this process: %w", err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setgroups(groups); err != nil { // nothing has changed
		return fmt.Errorf("cannot access files as user %d: %w", uid, err)
	}
	defer func() {
		if restoreErr := errors.Join(unix.Setgroups(savedGroups), setFileIDs(os.Geteuid(), os.Getegid())); restoreErr != nil {
			panic(restoreErr) // the thread must not continue with another user's permissions
		}
	}()
	if err := setFileIDs(uid, gid); err != nil {
		return fmt.Errorf("cannot access files as user %d: %w", uid, err)
	}
	return f()
}

func setFileIDs(uid, gid int) error {
	unix.SetfsgidRetGid(gid)
	unix.SetfsuidRetUid(uid)
	// These calls return only the previous IDs.
	curGID, _ := unix.SetfsgidRetGid(-1)
	curUID, _ := unix.SetfsuidRetUid(-1)
	if curGID != gid || curUID != uid {
		return unix.EPERM
	}
	return nil
}

// AsOwner calls f with the permissions of the file's owner, if that is a non-root user other than
// this program's. As with Do, f must not delegate work to other goroutines.
func AsOwner(path string, f func() error) error {
	var st unix.Stat_t
	if unix.Lstat(path, &st) != nil || int(st.Uid) == os.Geteuid() || st.Uid == 0 {
		return f()
	}
	return withFileIDs(int(st.Uid), int(st.Gid), nil, f)
}
