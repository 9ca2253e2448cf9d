package pyexec

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func TestRunWarnsAboutIsolation(t *testing.T) {
	forEachMode(t, func(t *testing.T, setMode func(*Config)) {
		e := newEngine(t, func(c *Config) { c.Modules = []string{"caller_state"}; setMode(c) }).mustDiscover()
		for _, c := range []struct {
			target string
			args   []any
			want   []string
		}{
			{"rehearse", nil, []string{"the environment variable STAGE, but purge", "caller_state.DRY_RUN, but purge"}},
			{"drop_refunds", []any{[]int{1, -1}}, []string{"its argument 'amounts'"}},
			{"drop_refunds", []any{[]int{1}}, nil},
			{"check", []any{-1}, []string{"caller_state.REJECTED, but rejected"}},
			{"check", []any{1}, nil},
		} {
			logs := e.start(protocol.Job{Module: "caller_state", Target: c.target, Arguments: values(t, c.args...)}).wait(t).logs
			if len(logs) != len(c.want) {
				t.Fatalf("%s%v logged %q, want %q", c.target, c.args, logs, c.want)
			}
			for i, want := range c.want {
				if !strings.HasPrefix(logs[i], "4 "+c.target+" has changed "+want) {
					t.Errorf("%s logged %q, want %q", c.target, logs[i], want)
				}
			}
		}
	})
}

func TestStrictIsolationSampleCoversEveryRun(t *testing.T) {
	s := isolationSample{everyRun: true}
	now := time.Now()
	for run := range 3 * maxCheckedRuns {
		if !s.take(strconv.Itoa(run), true, now) || len(s.runs) > maxCheckedRuns {
			t.Fatalf("after run %d, the checked runs are %v", run, s.runs)
		}
	}
}

func TestIsolationSample(t *testing.T) {
	for _, deployed := range []bool{false, true} {
		var s isolationSample
		now, checked := time.Now(), 0
		for range 100 {
			for run := range 100 {
				if s.take(strconv.Itoa(run), deployed, now) {
					checked++
				}
			}
		}
		if want := maxCheckedRuns * maxCheckedCalls; checked != want {
			t.Errorf("checked %d calls, want %d", checked, want)
		}
		later := now.Add(recheckInterval)
		if s.take("a", deployed, later) == deployed || s.take("b", deployed, later) || len(s.runs) != maxCheckedRuns {
			t.Errorf("deployed=%v: after a pause, the checked runs are %v", deployed, s.runs)
		}
	}
}
