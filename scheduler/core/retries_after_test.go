package core_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestFreeRetries(t *testing.T) {
	t.Parallel()
	const free, counted = "f", "c" // a RetryAfter, and any other exception
	all := strings.Repeat(free, core.MaxFreeRetries)
	for name, c := range map[string]struct {
		retries  int
		failures string // each but the last is retried
		message  string
	}{
		"without retries":  {0, free + free + counted, ""},
		"between failures": {2, counted + free + free + counted + free + counted, ""},
		"at the limit":     {0, all + free, "delayed 100 times"},
		"above the limit":  {1, all + free + free, "delayed 100 times"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			call := rig.Call("S1", r.StartRoot(), 1)
			call.Retries = &state.Retries{Limit: &c.retries}
			first := r.OK(call).ExecutionID
			last := func() *state.Execution { return query.LastAttempt(r.Store.View(), r.Execution(first)) }
			for i, kind := range strings.Split(c.failures, "") {
				if r.Drain(); last().Result != nil {
					t.Fatalf("failure %d was not retried", i)
				}
				report := &executions.ReportResult{Session: "S1", Execution: last().ID().String(), Result: state.Result{Type: state.ResultError, Error: &state.Error{}}}
				if kind == free {
					report.RetryAfter = &core.RetryAfter{Delay: new(int64(1000)), Free: true}
				}
				r.OK(report)
				r.Now += 1000
			}
			if result := last().Result; result == nil || !strings.Contains(result.Error.Message, c.message) {
				t.Errorf("the last attempt is %+v", last())
			}
		})
	}
}
