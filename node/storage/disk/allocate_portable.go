//go:build !linux || portable

package disk

import "golang.org/x/sys/unix"

func allocate(string, int64) error { return unix.EOPNOTSUPP }
