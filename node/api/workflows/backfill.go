package workflows

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// nonNameCharacters matches what the name of a schedule in code can contain, but a backfill's cannot.
var nonNameCharacters = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

// NameStem returns the start of the name for a backfill of a schedule or workflow.
func NameStem(name string) string {
	return nonNameCharacters.ReplaceAllString(name[strings.LastIndex(name, "/")+1:], "_")
}

// BindBackfill parses the values of a backfill and checks that the workflow accepts each of them.
// The first value is left in the submission's arguments.
func BindBackfill(ctx context.Context, s *base.Service, b *fields.Object, q *schedules.PutSchedule, sub *Submission) error {
	var in apitype.BackfillOptions
	if b.Field("each", &in); b.Err() != nil || len(in.Values) == 0 || len(in.Values) > schedules.MaxBackfillValues {
		return base.Invalid("each", "invalid", "each requires an argument, 1 to 1000 values, and atMost")
	}
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	f, ok := definition.Lookup(snap.View, q.Workspace, q.Plan.Module, q.Plan.Target)
	if !ok {
		return WorkflowNotFound(s, snap.View, q.Workspace, q.Plan.Module, q.Plan.Target)
	}
	backfill := &state.Backfill{Name: in.Argument, AtMost: in.AtMost, Index: slices.IndexFunc(f.Parameters, func(p apitype.Parameter) bool { return p.Name == in.Argument })}
	for _, value := range slices.Backward(in.Values) {
		value = bytes.TrimSpace(value)
		if value[0] == '{' || value[0] == '[' {
			return base.Invalid("each", "invalid", "the values of a backfill must be strings, numbers or booleans")
		}
		if sub.Named[in.Argument], err = bind.FromJSON(value); err != nil {
			return err
		}
		bound, err := bind.Arguments(q.Plan.Target, f.Parameters, sub.Positional, sub.Named)
		if err != nil {
			return err
		}
		backfill.Values = append(backfill.Values, string(bound[backfill.Index].Text))
	}
	slices.Reverse(backfill.Values)
	q.Plan.Each, q.Plan.Refresh = backfill, ParseRefresh(in.Refresh)
	return nil
}

// FailedRunsOfOthers returns schedules.PutSchedule.FailedRuns for a new backfill of an argument: the runs
// that have failed in other backfills of the same calls.
func FailedRunsOfOthers(v *state.View, workspace string, p *state.Plan) (runs []string) {
	indexes := map[string]int{}
	for n, value := range p.Each.Values {
		indexes[value] = n
	}
	for other := range v.Schedules(workspace) {
		if !schedules.MakeSameCalls(&other.Plan, p) {
			continue
		}
		for _, m := range slices.Concat(other.Failed, other.RunIndexes) {
			if n, ok := indexes[other.Plan.Each.Values[m]]; ok && m < len(other.ValueRuns) && p.Refresh == nil {
				runs = append(runs, make([]string, max(0, n+1-len(runs)))...)
				runs[n] = other.ValueRuns[m]
			}
		}
	}
	return runs
}
