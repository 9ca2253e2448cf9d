package pyexec

import (
	"encoding/json"
	"os"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// The isolation check (sdk/coflux/_isolation) costs about as much as a small call, so it covers only
// the first calls of a target in the first runs of its code.
const (
	maxCheckedRuns  = 10
	maxCheckedCalls = 16 // of one target in one run
	// recheckInterval is the pause after which code that is not deployed gets another checked run.
	recheckInterval = time.Minute
)

// isolationDirEnv names the directory through which tasks report changed arguments to their callers.
// 'coflux dev' sets it. The check then covers every run, and fails an execution instead of warning.
const isolationDirEnv = "COFLUX_ISOLATION_DIR"

// isolationSample selects the checked calls of one target.
type isolationSample struct {
	runs    []checkedRun // oldest first
	addedAt time.Time    // of the last run
	// everyRun makes each new run replace the oldest one.
	everyRun bool
}

type checkedRun struct {
	id    string
	calls int
}

// take reports whether to check a call in a run, and counts the call.
func (s *isolationSample) take(run string, deployed bool, now time.Time) bool {
	if i := slices.IndexFunc(s.runs, func(r checkedRun) bool { return r.id == run }); i >= 0 {
		s.runs[i].calls++
		return s.runs[i].calls <= maxCheckedCalls
	}
	if len(s.runs) == maxCheckedRuns {
		if !s.everyRun && (deployed || now.Sub(s.addedAt) < recheckInterval) {
			return false
		}
		s.runs = slices.Delete(s.runs, 0, 1)
	}
	s.runs, s.addedAt = append(s.runs, checkedRun{run, 1}), now
	return true
}

// sampleIsolation reports whether a job gets the isolation check. The pool's mu must be held.
func (c *codeStore) sampleIsolation(job *protocol.Job, target *protocol.Target) bool {
	if job.Sent != nil || job.Poll || target.Name == "" {
		return false
	}
	if c.samples[target] == nil {
		c.samples[target] = &isolationSample{everyRun: os.Getenv(isolationDirEnv) != ""}
	}
	return c.samples[target].take(job.Run, job.Code != "", time.Now())
}

func onIsolationWarning(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Text string `json:"text"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) { h.WarnOnce(p.Text) })
	return nil
}
