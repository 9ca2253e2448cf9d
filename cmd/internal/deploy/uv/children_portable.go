//go:build unix && (!linux || portable)

package uv

// childLists returns no files, because only Linux lists the children of a process in files.
func childLists(int) []string { return nil }
