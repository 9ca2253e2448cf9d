//go:build linux && portable

package pipes

import "golang.org/x/sys/unix"

const IoctlUnread = unix.TIOCINQ
