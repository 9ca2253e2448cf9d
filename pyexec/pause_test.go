package pyexec

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"golang.org/x/sys/unix"
)

// beating is an execution of pausing.beat_everywhere.
type beating struct {
	*testHost
	t    *testing.T
	pool *Pool
	file string
}

func newPausingEngine(t *testing.T, configure func(*Config), options ...func(*Pool)) *engine {
	return newEngine(t, func(c *Config) {
		c.Modules, c.KillGrace = []string{"basic", "pausing"}, time.Minute
		configure(c)
	}, options...)
}

func (e *engine) startBeating(t *testing.T, dir string) beating {
	b := beating{t: t, pool: e.pool, file: filepath.Join(dir, "beats")}
	b.testHost = e.start(Job{Module: "pausing", Target: "beat_everywhere", Arguments: values(t, b.file), Pausable: true})
	b.awaitBeats(0)
	return b
}

func (b beating) beats() string {
	text, _ := os.ReadFile(b.file)
	return string(text)
}

// awaitBeats waits until every writer has written beyond an offset.
func (b beating) awaitBeats(offset int) {
	b.t.Helper()
	waitUntil(b.t, "all writers are running", func() bool {
		text := b.beats()[offset:]
		return !strings.ContainsFunc("mtcsof", func(letter rune) bool { return !strings.ContainsRune(text, letter) })
	})
}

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

// awaitPause waits until all processes have stopped, and returns them and the length of the file.
func (b beating) awaitPause() (pids []int, written int) {
	b.t.Helper()
	waitUntil(b.t, "the execution is paused", func() bool {
		pids, written = nil, len(b.beats())
		for pid, state := range b.descendants() {
			if pids = append(pids, pid); state != "t" && state != "Z" {
				return false
			}
		}
		time.Sleep(50 * time.Millisecond)
		return slices.Contains(b.pool.Paused(), b.id) && len(b.beats()) == written
	})
	return pids, written
}

func (b beating) expectSilence(written int) {
	b.t.Helper()
	time.Sleep(300 * time.Millisecond)
	if text := b.beats()[written:]; text != "" {
		b.t.Errorf("%d beats were written during the pause: %.20s", len(text), text)
	}
}

func (b beating) resume(written int) {
	b.t.Helper()
	b.pool.AliveUntil(0)
	waitUntil(b.t, "the execution resumes", func() bool {
		b.pool.Resume([]string{b.id}, math.MaxInt64)
		return len(b.beats()) > written
	})
	b.awaitBeats(written)
}

func (b beating) expectCompletion() {
	b.t.Helper()
	write(b.t, filepath.Join(filepath.Dir(b.file), "stop"), "")
	if got := b.wait(b.t).summary(); got != "terminated [0, 0, 0, 0]" && got != "terminated [0,0,0,0]" {
		b.t.Errorf("the execution ended as %s", got)
	}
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

// However a pause ends without Resume, no process runs again, not even to clean up.
func TestPausedExecutionIsKilled(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(p *Pool, id string)
		want string
	}{
		"refused":         {func(p *Pool, id string) { p.KillExpired([]string{id}) }, "lost"},
		"cancelled":       {(*Pool).Interrupt, "terminated"},
		"aborted":         {(*Pool).Kill, "terminated"},
		"session lost":    {func(p *Pool, _ string) { p.KillAll() }, "lost"},
		"dead supervisor": {func(p *Pool, _ string) { p.supervisor.Kill() }, "lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newPausingEngine(t, func(c *Config) {
				if name == "dead supervisor" {
					c.BootID = "" // so that the pool does not sweep
				}
			})
			b := e.startBeating(t, t.TempDir())
			e.pool.AliveUntil(supervisor.Boottime())
			pids, written := b.awaitPause()
			c.end(e.pool, b.id)
			if got := b.wait(t).summary(); !strings.HasPrefix(got, c.want) {
				t.Errorf("the execution ended as %s", got)
			}
			if _, ok := waitAllExited(pids, 30*time.Second); !ok {
				t.Error("some processes are still alive")
			}
			b.expectSilence(written)
			if strings.Contains(b.printed(), "grace period") {
				t.Errorf("its log is %q", b.printed())
			}
			if _, err := os.Stat(b.file + ".cleanup"); err == nil {
				t.Error("the function has cleaned up")
			}
		})
	}
}

func TestPauseLimit(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {}, func(p *Pool) { p.pauseLimit = time.Second })
	b := e.startBeating(t, t.TempDir())
	e.pool.AliveUntil(supervisor.Boottime())
	if got := b.wait(t).summary(); got != "lost" || !strings.Contains(b.printed(), "it had been paused for 1s") {
		t.Errorf("the execution ended as %s, with the log %q", got, b.printed())
	}
}

func TestExecutionThatCannotBePausedIsKilled(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	file := filepath.Join(t.TempDir(), "beats")
	h := e.start(Job{Module: "pausing", Target: "beat_with_traced_child", Arguments: values(t, file), Pausable: true})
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
	b := beating{t: t, pool: e.pool, testHost: e.start(Job{Module: "pausing", Target: "spawn_slowly", Arguments: values(t, fifo), Pausable: true})}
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

func TestSharedProcessResumesOnlyWithAllCalls(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	first, second := e.share(Job{Pausable: true}, "hold", path), e.share(Job{Pausable: true}, "hold", path)
	first.readyPID(t)
	second.readyPID(t)
	e.pool.Expire([]string{first.id})
	waitUntil(t, "both calls are paused", func() bool { return len(e.pool.Paused()) == 2 })
	if e.pool.Resume([]string{first.id}, math.MaxInt64); len(e.pool.Paused()) != 2 {
		t.Error("the process has resumed with a call that was not confirmed")
	}
	late := e.share(Job{Pausable: true}, "hold", path)
	late.readyPID(t) // in another process
	e.pool.Resume([]string{first.id, second.id}, math.MaxInt64)
	release()
	late.expectHeld(t)
	first.expectHeld(t)
	second.expectHeld(t)
}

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

// A supervisor that does not act on an expiry is killed, with everything that it has started.
func TestStoppedSupervisorIsKilledAtExpiry(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	b := e.startBeating(t, t.TempDir())
	syscall.Kill(e.pool.supervisor.PID(), syscall.SIGSTOP)
	e.pool.Expire([]string{b.id})
	if got := b.wait(t).summary(); got != "lost" {
		t.Errorf("the execution ended as %s", got)
	}
}
