package supervisor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// gracePeriods holds the executors whose processes are still allowed to exit on their own. The
// server's mu guards it. A timer ends the grace period; the timer is nil until a process has been
// sent SIGTERM.
//
// A grace period applies only when a single execution ends. Everything that leases depend on (lease
// expiry, the node's exit, killall, quit) kills immediately and ends all grace periods
// (../../node/RULES.md 5).
type gracePeriods struct {
	timers   map[uint64]*time.Timer
	signaled map[uint64]map[int]bool // the pids to which interrupt has sent SIGTERM

	handingOver map[uint64]bool // see Process.HandOver
}

func newGracePeriods() gracePeriods {
	return gracePeriods{timers: map[uint64]*time.Timer{}, signaled: map[uint64]map[int]bool{}, handingOver: map[uint64]bool{}}
}

func (s gracePeriods) active(id uint64) bool {
	_, ok := s.timers[id]
	return ok
}

func (s gracePeriods) remove(id uint64) {
	if t := s.timers[id]; t != nil {
		t.Stop()
	}
	delete(s.timers, id)
	delete(s.signaled, id)
	delete(s.handingOver, id)
}

func (s gracePeriods) removeAll() {
	for id := range s.timers {
		s.remove(id)
	}
}

// terminate sends SIGTERM to an executor's process group, and SIGKILL after the grace period. A
// second call does not extend the grace period.
func (s *server) terminate(id uint64) {
	if s.Grace <= 0 || s.isPaused(id) {
		s.kill(id)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grace.active(id) || s.fencing.Load() {
		return
	}
	for pid, owner := range s.procs {
		if owner == id {
			s.grace.timers[id] = time.AfterFunc(s.Grace, func() { s.kill(id) })
			unix.Kill(-pid, unix.SIGTERM)
		}
	}
}

// grantGrace starts a grace period for an executor's leftover processes if the executor exited on
// its own. The caller must hold mu.
func (s *server) grantGrace(id uint64, wasKilled bool) bool {
	if id >= forkServerIDBase || wasKilled || s.fencing.Load() {
		return false
	}
	s.grace.timers[id] = nil
	return true
}

// settleTime is how long processes may outlive their parent before they are asked to terminate.
// Helpers such as the multiprocessing resource tracker detect the parent's exit, clean up and exit.
const settleTime = 500 * time.Millisecond

// awaitLeftovers waits for an executor's leftover processes until its grace period ends. It sends
// each of them SIGTERM once, and returns the command lines of the processes that it had to signal.
// Their own children are discovered later and are not listed.
func (s *server) awaitLeftovers(id uint64, pgid int) (commands []string) {
	s.mu.Lock()
	cancelled := s.grace.timers[id] != nil
	groupSignaled := cancelled && s.grace.signaled[id] == nil
	signaled, listed := map[int]bool{}, false
	maps.Copy(signaled, s.grace.signaled[id])
	s.mu.Unlock()
	pause := time.Millisecond
	for start := time.Now(); s.inGracePeriod(id) && s.hasLeftovers(id, pgid); time.Sleep(pause) {
		pause = min(2*pause, 25*time.Millisecond) // most exit soon; each poll costs system calls per process
		s.reap()
		if !cancelled && time.Since(start) < settleTime || s.isHandingOver(id) {
			continue
		}
		for _, pid := range s.signalStrays(id, 0) {
			command := commandLine(pid)
			if signaled[pid] || command == "" {
				continue
			}
			signaled[pid] = true
			if group, err := unix.Getpgid(pid); groupSignaled && err == nil && group == pgid {
				continue
			}
			if s.Grace > 0 {
				unix.Kill(pid, unix.SIGTERM)
			}
			if !listed && !slices.Contains(commands, command) && !isResourceTracker(command) {
				commands = append(commands, command)
			}
		}
		listed = true
		s.mu.Lock()
		if s.grace.active(id) && s.grace.timers[id] == nil {
			s.grace.timers[id] = time.AfterFunc(s.Grace, func() { s.kill(id) })
		}
		s.mu.Unlock()
	}
	return commands[:min(len(commands), maxCommands)]
}

// isResourceTracker reports whether a command is the tracker of multiprocessing or joblib. It exits
// after the other processes, and the function cannot wait for it.
func isResourceTracker(command string) bool {
	return strings.Contains(command, ".resource_tracker import main")
}

// maxCommands is the maximum number of commands in an ExitStatus, and maxCommandLen the maximum
// length of each.
const (
	maxCommands   = 5
	maxCommandLen = 200
)

func (s *server) inGracePeriod(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.grace.active(id)
}

// commandLine returns the command line of a process, or "" if it has exited.
func commandLine(pid int) string {
	args := strings.Split(strings.TrimRight(string(rawCommandLine(pid)), "\x00"), "\x00")
	for i, arg := range args {
		if strings.ContainsAny(arg, " \t\n;&|") {
			args[i] = "'" + arg + "'"
		}
	}
	text := strings.Join(args, " ")
	if runes := []rune(text); len(runes) > maxCommandLen {
		return string(runes[:maxCommandLen]) + "..."
	}
	return text
}
