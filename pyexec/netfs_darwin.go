package pyexec

import "golang.org/x/sys/unix"

// networkFSTypes maps the names in statfs(2) to those that NetworkFSType returns.
var networkFSTypes = map[string]string{"nfs": "NFS", "smbfs": "SMB", "afpfs": "AFP", "webdav": "WebDAV", "macfuse": "FUSE"}

// NetworkFSType returns the file system type of a directory if other machines may modify it, or ""
// otherwise.
func NetworkFSType(dir string) string {
	var st unix.Statfs_t
	_ = unix.Statfs(dir, &st) // the name stays empty
	return networkFSTypes[unix.ByteSliceToString(st.Fstypename[:])]
}
