//go:build linux && portable

package pyexec

import "golang.org/x/sys/unix"

const ioctlUnread = unix.TIOCINQ
