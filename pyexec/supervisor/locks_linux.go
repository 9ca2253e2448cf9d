//go:build !portable

package supervisor

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// httpMark is the status flag that the SDK sets on a socket that carries no database session
// (_runtime/_stopping/_http_sockets.py). It has no effect on a socket.
const httpMark = unix.O_APPEND

// httpPrograms are programs whose connections are not to a database, named as in /proc/PID/comm.
var httpPrograms = []string{"curl", "wget", "git-remote-http"}

// findLock describes a lock that some processes or their descendants may hold, or returns "". The answer
// is certain only while they are frozen.
func findLock(roots []int) string {
	var search lockSearch
	for pid := range treeOf(roots...) {
		if err := search.inspect(pid); err != nil {
			return fmt.Sprintf("its open files cannot be checked for locks (%v)", err)
		}
		if search.lockedFile != "" {
			return "it holds a lock on " + search.lockedFile
		}
	}
	if peer := search.sockets.findSession(); peer != "" {
		return fmt.Sprintf("it has a connection that may hold locks in a database (%s)", peer)
	}
	return ""
}

// lockSearch collects what the descriptors of one executor's processes show.
type lockSearch struct {
	lockedFile string
	sockets    socketSet
}

func (l *lockSearch) inspect(pid int) error {
	threads := threadsOf(pid)
	i := slices.IndexFunc(threads, func(tid int) bool { return !hasEnded(tid) }) // the main thread may have
	if i < 0 {
		return nil
	}
	dir := procDir(threads[i])
	err := confine.AsOwner(dir+"fd", func() error {
		entries, err := os.ReadDir(dir + "fd")
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if err := l.inspectDescriptor(dir, entry.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	})
	if err != nil && hasEnded(threads[i]) {
		return nil
	}
	return err
}

// inspectDescriptor makes no call to the file system of a file, which might hang.
func (l *lockSearch) inspectDescriptor(dir, fd string) error {
	target, err := os.Readlink(dir + "fd/" + fd)
	if err != nil {
		return err
	}
	inode, isSocket := strings.CutPrefix(strings.TrimSuffix(target, "]"), "socket:[")
	if !isSocket && !strings.HasPrefix(target, "/") {
		return nil
	}
	info, err := os.ReadFile(dir + "fdinfo/" + fd)
	if err != nil {
		return err
	}
	if bytes.Contains(info, []byte("\nlock:")) {
		l.lockedFile = target
	}
	if !isSocket || statusFlags(info)&httpMark != 0 {
		return nil
	}
	program, _ := os.ReadFile(dir + "comm")
	if slices.Contains(httpPrograms, strings.TrimSpace(string(program))) {
		return nil
	}
	return l.sockets.add(dir, fd, inode)
}

func statusFlags(fdinfo []byte) int64 {
	_, rest, _ := strings.Cut(string(fdinfo), "flags:")
	octal, _, _ := strings.Cut(rest, "\n")
	flags, _ := strconv.ParseInt(strings.TrimSpace(octal), 8, 64)
	return flags
}

// watchLocks reports each executor once, when it is first seen to hold a lock. Idle ones are searched
// too, because opening a connection takes no measurable CPU time. It never returns.
func (s *server) watchLocks() {
	for pause := sampleInterval; ; {
		time.Sleep(pause)
		var ids []uint64
		s.mu.Lock()
		for id, l := range s.leases {
			if m := s.meters[id]; m != nil && l.Pausable && !m.hasHeldLock {
				ids = append(ids, id)
			}
		}
		s.mu.Unlock()
		if len(ids) == 0 {
			continue
		}
		// Its own CPU time, because on a busy machine the elapsed time would stretch the pause to minutes.
		used := threadTime(func() { s.reportLocks(ids) })
		pause = min(max(sampleInterval, samplePauseFactor*used), maxSampleInterval)
	}
}

func (s *server) reportLocks(ids []uint64) {
	roots := s.rootsByExecutor()
	for _, id := range ids {
		m := s.meterOf(id)
		if m == nil || findLock(roots[id]) == "" {
			continue
		}
		if findLock(roots[id]) != "" { // the first search may have met a socket that was being opened or closed
			m.hasHeldLock = true
			s.out.put(message{Op: "heldLock", ID: id})
		}
	}
}

// threadTime returns the CPU time that f takes.
func threadTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	f()
	unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	return time.Duration(after.Nano() - before.Nano())
}

// seesLocks reports whether the supervisor can tell which processes hold locks.
const seesLocks = true
