package runview

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestElapsedIncludesSuspendedAttempts(t *testing.T) {
	t.Parallel()
	attempt := func(from, to int64, result string) *client.Execution {
		return &client.Execution{AssignedAt: &from, CompletedAt: &to, Result: &client.Result{Type: result}}
	}
	step := &client.Step{StepNumber: 1, Executions: map[string]*client.Execution{
		"1": attempt(0, 500, client.ResultError),
		"2": attempt(1000, 2000, client.ResultSuspended),
		"3": attempt(5000, 6000, client.ResultSuspended),
		"4": attempt(9000, 10_000, client.ResultValue),
	}}
	if got, _ := Elapsed(sinceFirstStart(step), time.Time{}); got != 9*time.Second {
		t.Errorf("got %s, want 9s", got)
	}
}
