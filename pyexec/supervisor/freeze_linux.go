//go:build !portable

package supervisor

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// frozenThreads is a set of threads that the supervisor holds with ptrace. Unlike SIGSTOP, that
// cannot be undone by SIGCONT, and the kernel kills them if the supervisor dies. Its methods run on
// the thread that starts processes, because a tracer is a thread.
type frozenThreads map[int]bool

// freeze stops all threads of some processes and of their descendants. A running thread can create
// another, so it must be called until it returns true.
func (f frozenThreads) freeze(roots []int, user *confine.User) (done bool, err error) {
	done = true
	for queue, i := slices.Clone(roots), 0; i < len(queue); i++ {
		if i == maxTreeSize {
			return false, fmt.Errorf("it has more than %d processes", maxTreeSize)
		}
		threads := threadsOf(queue[i])
		done = done && len(threads) > 0 // its children may have been reparented since roots was read
		for _, tid := range threads {
			if f[tid] {
				done = done && isAtRest(tid)
				continue
			}
			if err := seize(tid, user); err != nil && !hasEnded(tid) {
				return false, fmt.Errorf("ptrace of process %d: %w", queue[i], err)
			}
			f[tid], done = true, false
		}
		queue = append(queue, childrenIn(procDir(queue[i]))...)
	}
	return done, nil
}

// release lets the threads continue. A thread that has not stopped yet stays in the set.
func (f frozenThreads) release() {
	maps.DeleteFunc(f, func(tid int, _ bool) bool { return detach(tid) == nil || !isTraced(tid) })
}

// kill kills the processes of the threads, and empties the set.
func (f frozenThreads) kill() {
	for tid := range f {
		if isTraced(tid) { // otherwise its ID may have been reused
			unix.Kill(tid, unix.SIGKILL)
		}
	}
	clear(f)
}

// seize attaches to a thread and makes it stop before it executes another instruction.
func seize(tid int, user *confine.User) error {
	attach := func() error { return ptrace(unix.PTRACE_SEIZE, tid, unix.PTRACE_O_EXITKILL) }
	err := attach()
	if err == unix.EPERM && user != nil { // the packaged service lacks CAP_SYS_PTRACE
		err = user.WithRealIDs(attach)
	}
	if err != nil {
		return err
	}
	return ptrace(unix.PTRACE_INTERRUPT, tid, 0)
}

// detach lets a stopped thread continue, with the signal that it was about to receive.
func detach(tid int) error {
	var info unix.Siginfo
	if _, _, e := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GETSIGINFO, uintptr(tid), 0, uintptr(unsafe.Pointer(&info)), 0, 0); e != 0 {
		return e
	}
	if info.Code>>8 == unix.PTRACE_EVENT_STOP {
		info.Signo = 0
	}
	return ptrace(unix.PTRACE_DETACH, tid, uintptr(info.Signo))
}

func ptrace(request, tid int, data uintptr) error {
	if _, _, e := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(tid), 0, data, 0, 0); e != 0 {
		return e
	}
	return nil
}

// isAtRest reports whether a seized thread can no longer create a thread or a process. A thread that
// waits for a disk stops only afterward, so it depends on its system call.
func isAtRest(tid int) bool {
	switch threadState(tid) {
	case "t", "Z", "X", "":
		return true
	case "D":
		var text []byte
		file := procDir(tid) + "syscall"
		err := confine.AsOwner(file, func() (err error) {
			text, err = os.ReadFile(file)
			return err
		})
		name, _, _ := strings.Cut(string(text), " ")
		number, parseErr := strconv.Atoi(name) // "running" if it has woken up
		return err == nil && parseErr == nil && (!slices.Contains(cloneCalls(), number) || isInVfork(tid))
	}
	return false
}

// isInVfork reports whether a thread waits for a child that still shares its memory, as subprocess does
// until the child has started its program.
func isInVfork(tid int) bool {
	sizes, err := os.ReadFile(procDir(tid) + "statm")
	children, _ := os.ReadFile(procDir(tid) + "task/" + strconv.Itoa(tid) + "/children")
	return err == nil && slices.ContainsFunc(strings.Fields(string(children)), func(child string) bool {
		childSizes, _ := os.ReadFile("/proc/" + child + "/statm")
		return bytes.Equal(childSizes, sizes)
	})
}

// cloneCalls returns the system calls that create a thread or a process.
func cloneCalls() []int {
	const fork, vfork = 57, 58 // other architectures use clone for these
	if runtime.GOARCH == "amd64" {
		return []int{unix.SYS_CLONE, unix.SYS_CLONE3, fork, vfork}
	}
	return []int{unix.SYS_CLONE, unix.SYS_CLONE3}
}

func hasEnded(tid int) bool { return slices.Contains([]string{"Z", "X", ""}, threadState(tid)) }

func isTraced(tid int) bool {
	tracer := confine.ReadStats(procDir(tid) + "status")["TracerPid"]
	return tracer == int64(unix.Gettid())
}
