package dircache

import (
	"io/fs"
	"os"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/diskspace"
)

// isPrivate reports whether only this user and root can write to a file. If it has an ACL, the bits
// of the group are the mask.
func isPrivate(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return (owner == os.Geteuid() || owner == 0) && info.Mode().Perm()&0o022 == 0
}

// isOwned reports whether a file belongs to this user.
func isOwned(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() }

func freeSpace(dir string) (bytes int64, known bool) {
	space, err := diskspace.Measure(dir)
	return space.Free, err == nil && space.Total > 0
}
