package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maybeSaveCheckpoints occasionally writes checkpoints, and reports whether it did.
func (b *simExecution) maybeSaveCheckpoints() bool {
	if b.checkpointRNG.IntN(10) > 0 {
		return false
	}
	r := &calls.SaveCheckpoints{Session: b.session, Execution: b.id}
	for _, name := range []string{"a", "b", "c"} {
		w := query.CheckpointWrite{Name: name}
		switch b.checkpointRNG.IntN(4) {
		case 0, 1:
			w.Value = &state.Value{Data: fmt.Append(nil, b.checkpointRNG.IntN(100))}
		case 2:
			continue
		}
		r.Writes = append(r.Writes, w)
	}
	b.request, b.onReply = r, b.exitIfRefused
	return true
}

// recordCheckpoints records written checkpoints.
func (o *oracle) recordCheckpoints(r *calls.SaveCheckpoints, reply core.Reply) error {
	e, code := o.authorize(r.Session, r.Execution)
	if err := expectRefusal(reply, code); err != nil || code != "" || len(r.Writes) == 0 {
		return err
	}
	key := step(e.id) + " " + e.workspace
	if o.checkpoints[key] == nil {
		o.checkpoints[key] = maps.Clone(o.initialCheckpoints(e))
	}
	if o.checkpoints[key] == nil {
		o.checkpoints[key] = map[string]string{}
	}
	for _, w := range r.Writes {
		old := o.checkpoints[key][w.Name]
		o.checkpoints[key][w.Name] = ""
		if w.Value != nil {
			o.checkpoints[key][w.Name] = string(w.Value.Data)
		}
		if o.checkpoints[key][w.Name] != old {
			e.losses = 0
		}
	}
	return nil
}

// initialCheckpoints returns the checkpoints that an execution starts with, taken from the nearest
// workspace that has any.
func (o *oracle) initialCheckpoints(e *oracleExec) map[string]string {
	for w := e.workspace; w != ""; w = o.workspaces[w].base {
		if checkpoints := o.checkpoints[step(e.id)+" "+w]; checkpoints != nil {
			return checkpoints
		}
	}
	return nil
}

// inheritCheckpoints copies the checkpoints of the latest identical failed call to a new step of a
// durable run, if the step has received any checkpoints.
func (o *oracle) inheritCheckpoints(v *state.View, e *oracleExec, row *state.Execution) {
	if row.MemoKey == "" || o.initialCheckpoints(e) != nil || len(query.Checkpoints(v, row)) == 0 {
		return
	}
	for earlier := range v.RunExecutions(row.Run, 0) {
		if model := o.execs[earlier.ID().String()]; earlier.Step < row.Step && earlier.MemoKey == row.MemoKey && earlier.Result != nil && model != nil && o.initialCheckpoints(model) != nil {
			o.checkpoints[step(e.id)+" "+e.workspace] = maps.Clone(o.initialCheckpoints(model))
		}
	}
}

// compareCheckpoints checks that every execution that has not started sees the last checkpoints
// written by its predecessors.
func (o *oracle) compareCheckpoints(v *state.View) error {
	for _, id := range o.order {
		e := o.execs[id]
		parsed, _ := state.ParseExecutionID(id)
		row := v.Execution(parsed)
		if row != nil && row.Attempt == 1 && row.CreatedAt == v.Time() {
			o.inheritCheckpoints(v, e, row)
		}
		if e.result != "" || e.session != "" || row == nil {
			continue
		}
		var got, want []string
		for _, c := range query.Checkpoints(v, row) {
			got = append(got, c.Name+"="+string(c.Value.Data))
		}
		expected := o.initialCheckpoints(e)
		for _, name := range slices.Sorted(maps.Keys(expected)) {
			if expected[name] != "" {
				want = append(want, name+"="+expected[name])
			}
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			return fmt.Errorf("%s starts with checkpoints %v, want %v", id, got, want)
		}
	}
	return nil
}
