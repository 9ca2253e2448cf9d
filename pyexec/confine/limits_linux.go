//go:build !portable

package confine

import "golang.org/x/sys/unix"

// Enforced returns the limits that take effect, which on Linux are all of them.
func (l Limits) Enforced() Limits { return l }

// Apply sets the limits of a process, or of this process if pid is 0. The caller must ensure that
// the process is alive or a zombie, because its pid could otherwise have been reused.
func (l Limits) Apply(pid int) {
	for _, r := range []struct {
		resource int
		value    int64
		grace    int64
	}{{unix.RLIMIT_DATA, l.Memory, 0}, {unix.RLIMIT_CPU, l.CPU, cpuGrace}, {unix.RLIMIT_NOFILE, l.Files, 0}} {
		var rlim unix.Rlimit
		if r.value == 0 || unix.Prlimit(pid, r.resource, nil, &rlim) != nil {
			continue
		}
		rlim.Cur = min(uint64(r.value), rlim.Cur)
		rlim.Max = min(rlim.Cur+uint64(r.grace), rlim.Max)
		unix.Prlimit(pid, r.resource, &rlim, nil) // lowering a limit is always allowed
	}
}
