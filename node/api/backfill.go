package api

import (
	"bytes"
	"context"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// bindBackfill parses the values of a backfill and checks that the workflow accepts each of them.
// The first value is left in the submission's arguments.
func (s *Server) bindBackfill(ctx context.Context, b *fields.Object, q *scheduler.PutSchedule, sub *submission) error {
	var in apitype.BackfillOptions
	if b.Field("each", &in); b.Err() != nil || len(in.Values) == 0 || len(in.Values) > scheduler.MaxBackfillValues {
		return invalid("each", "invalid", "each requires an argument, 1 to 1000 values, and atMost")
	}
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	f, ok := definition.Lookup(snap.View, q.Workspace, q.Plan.Module, q.Plan.Target)
	if !ok {
		return s.workflowNotFound(snap.View, q.Workspace, q.Plan.Module, q.Plan.Target)
	}
	backfill := &state.Backfill{Name: in.Argument, AtMost: in.AtMost, Index: slices.IndexFunc(f.Parameters, func(p apitype.Parameter) bool { return p.Name == in.Argument })}
	for _, value := range slices.Backward(in.Values) {
		value = bytes.TrimSpace(value)
		if value[0] == '{' || value[0] == '[' {
			return invalid("each", "invalid", "the values of a backfill must be strings, numbers or booleans")
		}
		if sub.named[in.Argument], err = bind.FromJSON(value); err != nil {
			return err
		}
		bound, err := bind.Arguments(q.Plan.Target, f.Parameters, sub.positional, sub.named)
		if err != nil {
			return err
		}
		backfill.Values = append(backfill.Values, string(bound[backfill.Index].Text))
	}
	slices.Reverse(backfill.Values)
	q.Plan.Each, q.Plan.Refresh = backfill, parseRefresh(in.Refresh)
	return nil
}
