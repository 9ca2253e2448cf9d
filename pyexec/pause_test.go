package pyexec

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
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
	b.testHost = e.start(protocol.Job{Module: "pausing", Target: "beat_everywhere", Arguments: values(t, b.file), Pausable: true})
	b.awaitBeats(0)
	e.pool.Extend(b.id, pausingExtension)
	return b
}

func (e *engine) expireLeases() {
	e.pool.AliveUntil(max(1, supervisor.Boottime()-int64(pausingExtension)))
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

// awaitPause waits until all processes have stopped, and returns them and the length of the file.
func (b beating) awaitPause() (pids []int, written int) {
	b.t.Helper()
	waitUntil(b.t, "the execution is paused", func() bool {
		pids, written = nil, len(b.beats())
		for pid, state := range b.descendants() {
			if pids = append(pids, pid); state != pausedState && state != "Z" {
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
		"dead supervisor": {func(p *Pool, _ string) { p.supervision.supervisor.Kill() }, "lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newPausingEngine(t, func(c *Config) {
				if name == "dead supervisor" {
					c.BootID = "" // so that the pool does not sweep
				}
			})
			b := e.startBeating(t, t.TempDir())
			e.expireLeases()
			pids, written := b.awaitPause()
			c.end(e.pool, b.id)
			if got := b.wait(t).summary(); !strings.HasPrefix(got, c.want) {
				t.Errorf("the execution ended as %s", got)
			}
			if _, ok := waitAllExited(pids, 30*time.Second); !ok {
				t.Error("some processes are still alive")
			}
			if name != "dead supervisor" || pauseOutlastsSupervisor {
				b.expectSilence(written)
			}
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
	e.expireLeases()
	if got := b.wait(t).summary(); got != "lost" || !strings.Contains(b.printed(), "it had been paused for 1s") {
		t.Errorf("the execution ended as %s, with the log %q", got, b.printed())
	}
}

func TestSharedProcessResumesOnlyWithAllCalls(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	first, second := e.share(protocol.Job{Pausable: true}, "hold", path), e.share(protocol.Job{Pausable: true}, "hold", path)
	first.readyPID(t)
	second.readyPID(t)
	e.pool.Extend(first.id, pausingExtension)
	e.pool.Extend(second.id, pausingExtension)
	e.pool.Expire([]string{first.id})
	waitUntil(t, "both calls are paused", func() bool { return len(e.pool.Paused()) == 2 })
	if e.pool.Resume([]string{first.id}, math.MaxInt64); len(e.pool.Paused()) != 2 {
		t.Error("the process has resumed with a call that was not confirmed")
	}
	late := e.share(protocol.Job{Pausable: true}, "hold", path)
	late.readyPID(t) // in another process
	e.pool.Resume([]string{first.id, second.id}, math.MaxInt64)
	release()
	late.expectHeld(t)
	first.expectHeld(t)
	second.expectHeld(t)
}

// A supervisor that does not act on an expiry is killed, with everything that it has started.
func TestStoppedSupervisorIsKilledAtExpiry(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	b := e.startBeating(t, t.TempDir())
	syscall.Kill(e.pool.supervision.supervisor.PID(), syscall.SIGSTOP)
	e.pool.Expire([]string{b.id})
	if got := b.wait(t).summary(); got != "lost" {
		t.Errorf("the execution ended as %s", got)
	}
}
