//go:build !linux

package dircache

import "io/fs"

// Workers run only on Linux. Clients on other systems use a nil Cache.

func isPrivate(fs.FileInfo) bool { return false }

func isOwned(fs.FileInfo) bool { return false }

func freeSpace(string) (bytes int64, known bool) { return 0, false }
