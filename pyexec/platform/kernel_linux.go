package platform

import "golang.org/x/sys/unix"

// MaxrssUnit is the unit of Rusage.Maxrss, in bytes.
const MaxrssUnit = 1 << 10

// Nice returns the nice value of this process.
func Nice() (int, error) {
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	return 20 - raw, err // the system call returns 20 - nice
}
