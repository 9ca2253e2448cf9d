//go:build !portable

package pyexec

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// An execution that is slow to die, as in fsync, does not cost the supervisor its life, and its other
// sessions do not outlive it. The test traces the process, so the supervisor cannot reap it until the test has.
func TestSlowDeathSparesNeighbors(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	neighbor, release := e.hold(t)
	slow := e.startBeating(t, t.TempDir())
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	pid := slow.pid(e.pool)
	if err := unix.PtraceSeize(pid); err != nil {
		t.Skipf("ptrace is not available: %v", err)
	}
	e.pool.KillExpired([]string{slow.id})
	time.Sleep(fenceTimeout * 3 / 2) // past the timeouts, which must kill nothing more
	slow.expectSilence(len(slow.beats()))
	for status := unix.WaitStatus(0x7f); status.Stopped(); {
		if _, err := unix.Wait4(pid, &status, 0, nil); err != nil && err != unix.EINTR {
			t.Fatal(err)
		}
	}
	release()
	if slow.wait(t).summary() != "lost" || neighbor.wait(t).summary() != "terminated null" {
		t.Errorf("the slow execution ended as %s, and its neighbor as %s", slow.summary(), neighbor.summary())
	}
}

// pausedState is the state of a process that ptrace has stopped.
const pausedState = "t"

const pauseOutlastsSupervisor = true

const pausingExtension = time.Duration(0)

// descendants returns the processes below the supervisor that work for the execution, with their states.
func (b beating) descendants() map[int]string {
	limit := func(pid int) string {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/limits")
		_, rest, _ := strings.Cut(string(text), "Max file locks")
		line, _, _ := strings.Cut(rest, "\n")
		return line
	}
	mark, states := limit(b.pid(b.pool)), map[int]string{}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && limit(pid) == mark {
			stat, _ := os.ReadFile("/proc/" + e.Name() + "/stat")
			_, rest, _ := strings.Cut(string(stat), ") ")
			states[pid], _, _ = strings.Cut(rest, " ")
		}
	}
	return states
}

// Only Resume ends a pause: neither a renewed lease, nor SIGCONT, nor a confirmation that has expired.
func TestPauseAndResume(t *testing.T) {
	for name, configure := range map[string]func(*Config){
		"stray SIGCONT": func(*Config) {},
		// The supervisor keeps stopping and continuing all processes, and finds none to kill.
		"memory reserve": func(c *Config) { c.Reserves.Memory = math.MaxInt64 / 2 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newPausingEngine(t, configure)
			b := e.startBeating(t, t.TempDir())
			for _, expire := range []func(){func() { e.pool.AliveUntil(supervisor.Boottime()) }, func() { e.pool.Expire([]string{b.id}) }} {
				expire()
				pids, written := b.awaitPause()
				e.pool.AliveUntil(supervisor.Boottime() + int64(time.Hour))
				e.pool.Resume([]string{b.id}, supervisor.Boottime())
				for _, pid := range pids {
					syscall.Kill(pid, syscall.SIGCONT)
				}
				b.expectSilence(written)
				b.awaitPause()
				b.resume(written)
			}
			b.expectCompletion()
		})
	}
}

func TestExecutionThatCannotBePausedIsKilled(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	file := filepath.Join(t.TempDir(), "beats")
	h := e.start(protocol.Job{Module: "pausing", Target: "beat_with_traced_child", Arguments: values(t, file), Pausable: true})
	waitUntil(t, "the child is traced", func() bool { return beating{file: file}.beats() != "" })
	e.pool.AliveUntil(supervisor.Boottime())
	if got := h.wait(t).summary(); got != "lost" || !strings.Contains(h.printed(), "it could not be paused (ptrace") {
		t.Errorf("the execution ended as %s, with the log %q", got, h.printed())
	}
}

func TestPauseWhileSubprocessStarts(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	b := beating{t: t, pool: e.pool, testHost: e.start(protocol.Job{Module: "pausing", Target: "spawn_slowly", Arguments: values(t, fifo), Pausable: true})}
	waitUntil(t, "the child exists", func() bool { return b.pid(e.pool) != 0 && len(b.descendants()) == 2 })
	e.pool.Expire([]string{b.id})
	time.Sleep(fenceTimeout * 3 / 2) // past the timeouts, which must kill nothing more
	e.pool.Resume([]string{b.id}, math.MaxInt64)
	writer, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if got := b.wait(t).summary(); got != "terminated 0" {
		t.Errorf("the execution ended as %s, with the log %q", got, b.printed())
	}
}
