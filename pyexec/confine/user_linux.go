//go:build !portable

package confine

import (
	"fmt"
	"os"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
)

// requiredCapabilities are the capabilities that this program needs to start and kill processes as
// another user.
var requiredCapabilities = []struct {
	name string
	bit  int
}{{"CAP_SETUID", unix.CAP_SETUID}, {"CAP_SETGID", unix.CAP_SETGID}, {"CAP_KILL", unix.CAP_KILL}}

// FindUser looks up a user. It returns an error if Python cannot run as that user.
func FindUser(name string) (*User, error) {
	found, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("user %q does not exist on this machine: create it with 'useradd --system --create-home %s'", name, name)
	}
	u := &User{Name: found.Username, Home: found.HomeDir}
	groups, err := found.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("cannot read the groups of user %s: %w", name, err)
	}
	ids := make([]int, 0, len(groups))
	for _, text := range append([]string{found.Uid, found.Gid}, groups...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("user %s has non-numeric ID %q", name, text)
		}
		ids = append(ids, id)
	}
	u.UID, u.GID, u.Groups = ids[0], ids[1], ids[2:]
	if u.UID == 0 || u.UID == os.Geteuid() {
		return nil, fmt.Errorf("user %s can read all of this program's files: use a dedicated user", name)
	}
	var header = unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var caps [2]unix.CapUserData
	if err := unix.Capget(&header, &caps[0]); err != nil {
		return nil, fmt.Errorf("cannot read the capabilities of this process: %w", err)
	}
	for _, c := range requiredCapabilities {
		if caps[0].Effective&(1<<c.bit) == 0 {
			return nil, fmt.Errorf("this program cannot run processes as another user because it lacks %s: start it as root, or use the service installed by its package", c.name)
		}
	}
	return u, nil
}

// WithRealIDs calls f with the user's real IDs on the current thread, which must be locked. That is
// what ptrace checks. The user can signal the thread meanwhile, so f must return at once.
func (u *User) WithRealIDs(f func() error) error {
	uid, gid := os.Getuid(), os.Getgid()
	defer func() {
		if err := setRealIDs(uid, gid); err != nil {
			panic(err) // the thread must not continue as another user
		}
	}()
	if err := setRealIDs(u.UID, u.GID); err != nil {
		return err
	}
	return f()
}

// setRealIDs makes the system calls itself, because Go's wrappers change all threads.
func setRealIDs(uid, gid int) error {
	const unchanged = ^uintptr(0)
	_, _, e := unix.RawSyscall(unix.SYS_SETRESGID, uintptr(gid), unchanged, unchanged)
	if e == 0 {
		_, _, e = unix.RawSyscall(unix.SYS_SETRESUID, uintptr(uid), unchanged, unchanged)
	}
	if e != 0 {
		return e
	}
	return nil
}
