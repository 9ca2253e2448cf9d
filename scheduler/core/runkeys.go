package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A run key is scoped to its workflow. The first workflow that uses a key stores it under the key alone,
// where every version finds it. Any other one stores it under its name and the key.

// KeyRecord returns the record of the request's run key for its workflow. Its Result is "" if the key
// has not started a run.
func (r *SubmitRun) KeyRecord(d *Decision) (state.Request, error) {
	workflow := r.Module + "/" + r.Target
	unused := state.Request{
		Kind:      state.RequestIdempotency,
		Workspace: r.Workspace,
		ID:        r.IdempotencyKey,
		Workflow:  workflow,
	}
	scopedID := "\n" + workflow + "\n" + r.IdempotencyKey
	if scoped := d.liveRunKey(r.Workspace, scopedID); scoped != nil {
		return *scoped, nil
	}
	first := d.liveRunKey(r.Workspace, r.IdempotencyKey)
	if first == nil {
		return unused, nil
	}
	owner := first.Workflow
	if owner == "" {
		if err := d.RequireUnpacked(r.Workspace, first.Result); err != nil {
			return state.Request{}, err
		}
		if run := d.Run(first.Result); run != nil {
			owner = run.Module + "/" + run.Target
		}
	}
	if owner == "" || owner == workflow { // a run that was removed must not start again
		return *first, nil
	}
	unused.ID = scopedID
	return unused, nil
}

func (d *Decision) liveRunKey(workspace, id string) *state.Request {
	k := d.Request(state.RequestIdempotency, workspace, id)
	if k == nil || (k.ExpiresAt <= d.Now && k.Caller == "") {
		return nil
	}
	return k
}

// RecordKey stores that the request's run key, if it has one, has started a run. caller is the only
// execution that can repeat the request, or "".
func (r *SubmitRun) RecordKey(d *Decision, run, caller string) error {
	if r.IdempotencyKey == "" {
		return nil
	}
	k, err := r.KeyRecord(d)
	if err != nil {
		return err
	}
	k.Result = run
	k.Caller = caller
	k.ExpiresAt = d.Now + IdempotencyWindow
	if caller != "" {
		k.ExpiresAt = d.Now + RequestWindow
	}
	d.Put(&k)
	return nil
}

// calledRunKey returns the key of a run whose parent is e, and that the run caller starts. Runs that
// continue each other may share a parent, so each derives its key from the previous one.
func (d *Decision) calledRunKey(caller *state.Run, e *state.Execution) string {
	if caller.ID != e.Run {
		return query.DeriveKey(query.StepKey(&d.View, state.StepID{Run: caller.ID, Number: 1}), "run")
	}
	return query.DeriveKey(query.IdempotencyKey(&d.View, e), "run")
}
