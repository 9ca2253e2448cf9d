package simulation

import (
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func (o *oracle) submitRun(r *core.SubmitRun, reply core.Reply, now int64) error {
	expired := expired(r.RequestID, now)
	existingRun := o.byULID[r.RequestID]
	if reply.Err != nil {
		if reply.Err.Code == core.CodeExpired && expired {
			return nil
		}
		if existingRun == "" && !o.live(r.Workspace) {
			return nil
		}
		return errors.New("a valid submission was refused")
	}
	run := reply.Response.IDs().RunID
	key := r.Workspace + " " + r.IdempotencyKey
	if k := o.byKey[key]; existingRun == "" && r.IdempotencyKey != "" && k.expires > now {
		existingRun = k.run
	}
	if existingRun != "" {
		if run != existingRun {
			return fmt.Errorf("the same request already created run %s", existingRun)
		}
		return nil
	}
	if expired {
		return errors.New("an expired request was executed")
	}
	if !o.live(r.Workspace) {
		return errors.New("an archived workspace accepted a run")
	}
	if _, exists := o.runs[run]; exists {
		return errors.New("the run ID already belongs to another request")
	}
	o.runs[run] = 0
	o.byULID[r.RequestID] = run
	if r.IdempotencyKey != "" {
		o.byKey[key] = oracleKey{run, now + core.IdempotencyWindow}
	}
	root := &oracleExec{id: reply.Response.IDs().ExecutionID, workspace: r.Workspace, due: now + r.Delay,
		retries: r.Retries, notBefore: earliestStart(now, r.Delay),
		deferKey: computeDeferKey(r.Module, r.Target, r.Defer, r.Arguments), recurrent: r.Recurrent, delay: r.Delay, durable: r.Durable}
	root.withCacheKey(r.Module, r.Target, r.Cache, r.Arguments).setNeeds(r.Requires, nil)
	o.runTags[run], o.runMemo[run], o.runDurable[run] = r.Requires, r.Memo, r.Durable
	return o.add(root, run, now)
}

// rerun records a new attempt of a step. Unfinished attempts are cancelled with their descendants.
func (o *oracle) rerun(r *runs.RerunStep, reply core.Reply, now int64) error {
	if reply.Err != nil && reply.Err.Code == core.CodeExpired && expired(r.RequestID, now) {
		return nil
	}
	if existingID := o.byULID[r.RequestID]; existingID != "" {
		if reply.Err != nil || reply.Response.IDs().ExecutionID != existingID {
			return fmt.Errorf("the same request already created %s", existingID)
		}
		return nil
	}
	first := o.execs[r.Step+":1"]
	allowed := first != nil && first.session != state.ClientSession && o.live(r.Workspace) && o.inherits(r.Workspace, first.workspace)
	outdated := allowed && o.variablesPreventRerun(o.latestAttempt(first), r.Workspace)
	if o.mayBeRunningInline(r.Step, r.Workspace) {
		if reply.Err == nil {
			return errors.New("a step was rerun although its caller may be running it")
		}
		return nil
	}
	if reply.Err != nil {
		if !allowed || outdated || first.parent != nil && first.parent.underCancellation(r.Workspace) {
			return nil
		}
		return errors.New("a valid rerun was refused")
	}
	if !allowed {
		return errors.New("rerun in a workspace that does not inherit from the step's workspace")
	}
	if outdated {
		return errors.New("a completed run was rerun although its variable is outdated")
	}
	attempts := 0
	for _, id := range o.order {
		if e := o.execs[id]; strings.HasPrefix(id, r.Step+":") {
			attempts++
			_, result := o.outcome(id)
			if e.workspace == r.Workspace && (e.result == "" || result == "" && e.link != nil && e.link.spawnedBy == e) {
				o.cancel(e)
			}
		}
	}
	if want := fmt.Sprintf("%s:%d", r.Step, attempts+1); reply.Response.IDs().ExecutionID != want {
		return fmt.Errorf("the new attempt is %s, want %s", reply.Response.IDs().ExecutionID, want)
	}
	o.byULID[r.RequestID] = reply.Response.IDs().ExecutionID
	e := o.addAttempt(first, r.Workspace, now, now)
	e.recurrenceStart = o.execs[fmt.Sprintf("%s:%d", r.Step, attempts)].recurrenceStart
	o.collapse(e)
	return o.activate(e, now)
}

// addAttempt records a new attempt of a step in a workspace.
func (o *oracle) addAttempt(from *oracleExec, workspace string, now, due int64) *oracleExec {
	step := from.id[:strings.LastIndexByte(from.id, ':')]
	n := 1
	for o.execs[fmt.Sprintf("%s:%d", step, n)] != nil {
		n++
	}
	e := &oracleExec{id: fmt.Sprintf("%s:%d", step, n), workspace: workspace, number: from.number, parent: from.parent, due: due, retries: from.retries, needs: from.needs,
		deferKey: o.execs[step+":1"].deferKey, cacheKey: from.cacheKey, maxAge: from.maxAge, createdAt: now, workflow: from.workflow, spawnedBy: from.spawnedBy, memo: from.memo,
		recurrent: from.recurrent, delay: from.delay, waitAll: from.waitAll, durable: from.durable, once: from.once, memoizesRun: from.memoizesRun}
	e.waiting = o.mustWait(e)
	if e.parent != nil {
		e.parent.children = append(e.parent.children, e)
	}
	o.execs[e.id] = e
	o.order = append(o.order, e.id)
	return e
}

func (o *oracle) add(e *oracleExec, run string, now int64) error {
	o.runs[run]++
	if want := fmt.Sprintf("%s:%d:1", run, o.runs[run]); e.id != want {
		return fmt.Errorf("the new execution is %s, want %s", e.id, want)
	}
	o.execs[e.id] = e
	o.order = append(o.order, e.id)
	e.createdAt = now
	e.waiting = o.mustWait(e)
	o.collapse(e)
	if e.notBefore != 0 {
		return nil
	}
	return o.activate(e, now)
}

func (o *oracle) submitStep(r *calls.SubmitStep, reply core.Reply, now int64) error {
	parent, code := o.authorize(r.Session, r.Parent)
	if err := o.recordCall(parent, code, r, reply, now); err != nil || code != "" {
		return err
	}
	return o.checkInlineCall(parent, r, reply.To(r).Response, now)
}

// recordCall records a call. code is the refusal that is expected unless the call is a duplicate.
func (o *oracle) recordCall(parent *oracleExec, code string, r *calls.SubmitStep, reply core.Reply, now int64) error {
	if r.Sent != nil { // each version of the code is a different target
		call := *r
		call.Target += " " + r.Sent.Digest
		if r.Cache != nil && r.Cache.Namespace != "" {
			cache := *r.Cache
			cache.Namespace += " " + r.Sent.Digest
			call.Cache = &cache
		}
		r = &call
	}
	if parent != nil {
		for _, c := range parent.children {
			if c.number == r.Number {
				if reply.Err != nil || reply.Response.IDs().ExecutionID != c.id {
					return fmt.Errorf("the same request already created %s", c.id)
				}
				return nil
			}
		}
	}
	if parent != nil && parent.hits[r.Number] != "" {
		if reply.Err != nil || reply.Response.IDs().ExecutionID != parent.hits[r.Number] {
			return fmt.Errorf("the same request already resolved to %s", parent.hits[r.Number])
		}
		return nil
	}
	if err := expectRefusal(reply, code); err != nil || code != "" {
		return err
	}
	memo := o.memoKey(parent, r)
	if created, err := o.checkMemoHit(parent, r, memo, reply.Response.IDs().ExecutionID); !created {
		return err
	}
	if r.Inline && reply.Response.IDs().ExecutionID == "" { // it gets its step later
		return nil
	}
	return o.addCall(parent, r, reply.Response.IDs().ExecutionID, now)
}

// addCall records the step of a call.
func (o *oracle) addCall(parent *oracleExec, r *calls.SubmitStep, id string, now int64) error {
	memo := o.memoKey(parent, r)
	child := &oracleExec{id: id, workspace: parent.workspace, number: r.Number, parent: parent,
		due: now + r.Delay, retries: r.Retries,
		notBefore: earliestStart(now, r.Delay), deferKey: computeDeferKey(r.Module, r.Target, r.Defer, r.Arguments), memo: memo,
		recurrent: r.Recurrent, delay: r.Delay}
	if r.Inline {
		child.inlineIn = step(parent.id)
	}
	child.workflow = r.Type == state.TypeWorkflow
	child.memoizesRun = child.workflow && r.Memo != nil && r.Memo.All
	child.once = r.Once
	child.durable = !r.Once && (o.runDurable[runOf(parent.id)] || child.workflow && r.Durable)
	if child.workflow && parent.session == state.ClientSession {
		child.durable = !r.Once && r.Durable
	}
	child.waitFor(r.WaitFor, r.Arguments).withCacheKey(r.Module, r.Target, r.Cache, r.Arguments)
	child.setNeeds(o.runTags[runOf(id)], r.Requires)
	if r.SameNode {
		child.needs[sameNode] = map[string]bool{parent.node: true}
	}
	parent.children = append(parent.children, child)
	return o.add(child, runOf(id), now)
}
