//go:build !linux || portable

package blob

import (
	"context"
	"os"
)

// The portable backend has no file leases, reflinks or early writeback, so it copies every file.

func currentPath(*os.File) string { return "" }

func (*Local) adopt(context.Context, *os.File, int, replicateFunc) (string, int64, error) {
	return "", 0, errMustCopy
}

func (*Local) putClone(context.Context, *os.File, replicateFunc) (string, int64, error) {
	return "", 0, errMustCopy
}

func (*pending) startWriteback(int64) {}
