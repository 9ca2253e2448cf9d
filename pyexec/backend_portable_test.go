//go:build !linux || portable

package pyexec

import (
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// prepareBackend makes the modules in testdata keep their subprocesses in the process group, and
// expect SIGURG instead of a real-time signal.
func prepareBackend() {
	os.Setenv("COFLUX_TEST_PORTABLE", "1")
	emulatePython()
}

// guardsPerExecutor counts the children of the supervisor that an executor needs besides itself.
const guardsPerExecutor = 1

func forkServersOf(int) []int { return nil }

func forkServersUnder(*testing.T, int, int) []int { return nil }

func TestForkIsRefused(t *testing.T) {
	t.Parallel()
	py := &python{}
	if err := py.setExecutor("fork"); err == nil || !strings.Contains(err.Error(), "needs a node on Linux") {
		t.Errorf("--executor fork: %v", err)
	}
	if err := py.setExecutor(""); err != nil || py.fork {
		t.Errorf("by default: fork = %v, error %v", py.fork, err)
	}
}

// Limits on CPU time and files apply. A memory limit does not, and gets one warning.
func TestPortableLimits(t *testing.T) {
	t.Parallel()
	log := &logRecorder{}
	e := newEngine(t, func(c *Config) {
		c.Executor, c.Modules, c.Limits = modePreloaded, []string{"limited"}, confine.Limits{Memory: 1 << 30, CPU: 50, Files: 200}
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Warn})
	})
	if lines := log.get(); len(lines) != 1 || !strings.Contains(lines[0], "--limit memory does not apply") {
		t.Errorf("the node's warnings are %q", lines)
	}
	for _, c := range []struct {
		target, want string
		isWarned     bool
	}{
		{"unbounded", "terminated [[-1,-1],[50,51],[200,200]]", false},
		{"bounded", "terminated [[-1,-1],[7,8],[100,100]]", true},
		{"bounded", "terminated [[-1,-1],[7,8],[100,100]]", false},
		{"burn_cpu", "it exceeded its CPU time limit (cpu) of 1 s", false},
	} {
		h := e.start(protocol.Job{Module: "limited", Target: c.target}).wait(t)
		if !strings.Contains(h.summary(), c.want) {
			t.Errorf("%s: got %s, want %s", c.target, h.summary(), c.want)
		}
		if isWarned := strings.Contains(strings.Join(h.logs, "\n"), "memory limit of limited.bounded does not apply"); isWarned != c.isWarned {
			t.Errorf("%s: the log is %q", c.target, h.logs)
		}
	}
}
