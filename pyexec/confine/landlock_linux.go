//go:build !portable

package confine

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// NewRuleset creates a Landlock ruleset that isolates processes of the same user. A process that
// enforces it, and its descendants, cannot trace other processes or read their memory, environment
// and working directory from /proc. Since Linux 6.12, it cannot send them signals either. Its file
// permissions are unchanged. NewRuleset returns a descriptor, or -1 if the kernel is too old.
//
// Executions run as one user, so without the ruleset they could read the secret names of each
// other's files from /proc (see User).
func NewRuleset() (int, error) {
	switch version := landlockVersion(); {
	case version < 2: // the first version forbids moving files between directories
		return -1, nil
	case version >= 6:
		return newRuleset(unix.LandlockRulesetAttr{Scoped: unix.LANDLOCK_SCOPE_SIGNAL}, unsafe.Offsetof(unix.LandlockRulesetAttr{}.Quiet_access_fs))
	}
	return newFileRuleset()
}

// landlockVersion returns the kernel's Landlock version, or 0 if it has none.
func landlockVersion() int {
	version, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if e != 0 {
		return 0
	}
	return int(version)
}

func newRuleset(rules unix.LandlockRulesetAttr, size uintptr) (int, error) {
	fd, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&rules)), size, 0)
	if e != 0 {
		return -1, e
	}
	return int(fd), nil
}

// newFileRuleset is for kernels that support only file rules. Its single rule allows the handled
// access everywhere.
func newFileRuleset() (int, error) {
	fd, err := newRuleset(unix.LandlockRulesetAttr{Handled_access_fs: unix.LANDLOCK_ACCESS_FS_REFER}, unsafe.Offsetof(unix.LandlockRulesetAttr{}.Handled_access_net))
	if err != nil {
		return -1, err
	}
	root, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(root)
		rule := unix.LandlockPathBeneathAttr{Allowed_access: unix.LANDLOCK_ACCESS_FS_REFER, Parent_fd: int32(root)}
		if _, _, e := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, uintptr(fd), unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&rule)), 0, 0, 0); e != 0 {
			err = e
		}
	}
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}
