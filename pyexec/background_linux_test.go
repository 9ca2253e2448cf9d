//go:build !portable

package pyexec

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Background processes of a shell command keep running, as with cron, until the node exits. If the
// execution is cancelled, they are all killed immediately.
func TestBackground(t *testing.T) { forEachMode(t, testBackground) }

func testBackground(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = append(c.Modules, "coflux.shell") })
	start := func(suffix string) (*testHost, []int) {
		// One process keeps the command's output open, and the other leaves its process group.
		const command = `sleep 600 & echo $! > $FILE.new; setsid -f sh -c 'echo $$ >> $FILE.new; mv $FILE.new $FILE; exec sleep 600' > /dev/null 2>&1; `
		file := filepath.Join(t.TempDir(), "pids")
		return e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, command+suffix, map[string]string{"FILE": file})}), waitPids(t, file)
	}
	h, survivors := start("true")
	cancelled, killed := start("wait")
	e.pool.Kill(cancelled.id)
	cancelled.wait(t)
	h.wait(t)
	if h.res == nil || h.res.Error != nil || len(survivors) != 2 || !running(survivors[0]) || !running(survivors[1]) {
		t.Errorf("processes %v exited with their execution: %+v, logs %q", survivors, h.res, h.logs)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if running(killed[0]) || running(killed[1]) {
		t.Errorf("processes %v are alive after their execution was cancelled", killed)
	}
	if err := e.pool.Stop(ctx); err != nil {
		t.Error(err)
	}
	if running(survivors[0]) || running(survivors[1]) {
		t.Errorf("processes %v are alive after their node stopped", survivors)
	}
}

// A process whose marker is not visible, such as another user's process, may keep the command's
// output open. The execution still ends.
func TestBackgroundWithoutMarker(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Modules = []string{"coflux.shell"} })
	file := filepath.Join(t.TempDir(), "pids")
	const command = `sh -c 'echo $$ > $FILE.new; mv $FILE.new $FILE; exec "$PYTHON" -c "import resource, time
resource.setrlimit(10, (5, resource.getrlimit(10)[1]))
time.sleep(600)"' &`
	h := e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, command, map[string]string{"FILE": file, "PYTHON": e.pool.Interpreter().Executable})})
	survivors := waitPids(t, file)
	defer func() { _ = syscall.Kill(survivors[0], syscall.SIGKILL) }()
	if h.wait(t); h.res == nil || h.res.Error != nil {
		t.Errorf("%+v, logs %q", h.res, h.logs)
	}
}

// Background output after a command has exited is lost, unless the command waits for it, as
// documented in node/docs/migrating.md.
func TestBackgroundOutput(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Modules = []string{"coflux.shell"} })
	for suffix, wantLate := range map[string]bool{"": false, "; wait": true} {
		h := e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, "(sleep 5; echo late) & echo foreground"+suffix, map[string]string{})})
		h.wait(t)
		if logs := fmt.Sprint(h.logs); !strings.Contains(logs, "foreground") || strings.Contains(logs, "late") != wantLate {
			t.Errorf("%q: %+v, logs %s", suffix, h.res, logs)
		}
	}
}
