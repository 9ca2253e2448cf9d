package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestSharedApprovalWarns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key, schema              string
		durable, restarts, fails bool
		warns                    bool
	}{
		"another step":                {schema: `{"type": "boolean"}`, warns: true},
		"another step after a replay": {durable: true, restarts: true, warns: true},
		"a restarted caller":          {restarts: true},
		"a retry by the caller":       {fails: true},
		"an explicit key":             {key: "shared"},
		"a setting":                   {schema: `{"type": "string"}`},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			var root string
			if c.durable {
				root = r.StartDurableRun()
			} else {
				root = r.StartRoot()
			}
			ask := func(execution string) string {
				q := rig.Question("S1", execution, 1, c.key+"0123456789abcdef")
				q.Schema = c.schema
				return r.OK(q).InputID
			}
			first := r.DurableCall(root, 1, "1", 0)
			input := ask(first)
			r.OK(rig.Suspend("S1", first))
			r.Step()
			first = rig.Next(first, 1)
			ask(first) // another attempt of the step
			if c.fails {
				r.OK(rig.Failure(first, "declined"))
			} else {
				r.OK(rig.ReportValue("S1", first, "1"))
			}
			if c.restarts {
				r.OK(rig.Suspend("S1", root))
				r.Step()
				root = rig.Next(root, 1)
			}
			if c.durable {
				r.DurableCall(root, 1, "1", 0)
			}
			if got := ask(r.DurableCall(root, 2, "2", 0)); got != input {
				t.Errorf("got the input %s, want %s", got, input)
			}
			if c.warns {
				ask(r.DurableCall(root, 3, "3", 0))
				r.WantOneWarning(root, "Steps 2 and 3 asked equal questions")
			} else if by := r.Input(input).ReusedBy; by != "" || len(r.Execution(root).Warnings) > 0 {
				t.Errorf("%s has warned: %q", by, r.Execution(root).Warnings)
			}
			if !c.durable {
				r.WantSchema(state.Baseline)
			}
		})
	}
}
