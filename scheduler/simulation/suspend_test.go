package simulation

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxSimSuspensions is the attempt number at which a simulated execution stops suspending.
const maxSimSuspensions = 6

// suspend makes the execution release its process, for a period or until one of its children
// finishes.
func (b *simExecution) suspend() {
	r := &executions.Suspend{Session: b.session, Execution: b.id}
	switch b.rng.IntN(5) {
	case 4:
		r.Replays = true // as in a drain
	case 0:
		r.Delay = int64(b.rng.IntN(300))
	case 1:
		r.ExecuteAfter = b.now + int64(b.rng.IntN(400)) - 100
	default:
		for _, id := range b.randomChildren() {
			r.Handles = append(r.Handles, state.Reference{Kind: state.KindExecution, ID: id})
		}
		if inputs := b.inputUser.inputs; len(inputs) > 0 {
			r.Handles = append(r.Handles, state.Reference{Kind: state.KindInput, ID: inputs[b.rng.IntN(len(inputs))]})
		}
	}
	b.request = r
	b.onReply = func(reply core.Reply) {
		b.exitIfRefused(reply)
		delete(b.procs, b.id)
	}
}

// randomChildren returns up to three of the execution's children.
func (b *simExecution) randomChildren() (ids []string) {
	for range min(len(b.children), 1+b.rng.IntN(3)) {
		ids = append(ids, b.children[b.rng.IntN(len(b.children))])
	}
	return ids
}

// addHandleArgument adds an argument that refers to the execution's earlier calls, and usually
// makes the call wait for it.
func (b *simExecution) addHandleArgument(r *calls.SubmitStep) {
	ids := b.randomChildren()
	r.Arguments = append(r.Arguments, refsValue(ids))
	if b.rng.IntN(5) > 0 {
		r.WaitFor = []int{len(r.Arguments) - 1, 7}
	}
}

// refsValue returns a value that refers to executions. Its data lists them, so that equal data
// means equal values.
func refsValue(ids []string) state.Value {
	v := state.Value{Data: []byte(fmt.Sprint("refs ", ids))}
	for _, id := range ids {
		v.References = append(v.References, state.Reference{Kind: state.KindExecution, ID: id})
	}
	return v
}

func referencedIDs(v *state.Value) (ids []string) {
	for _, r := range v.References {
		if r.Kind != state.KindAsset {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// recordSuspension records the attempt that follows a suspension.
func (o *oracle) recordSuspension(r *executions.Suspend, reply core.Reply, now int64) error {
	e, code := o.authorize(r.Session, r.Execution)
	if e == nil {
		return expectRefusal(reply, code)
	}
	if reply.Err != nil {
		return errors.New("an authorized session was refused")
	}
	switch {
	case e.result != "":
	case e.markedCancelled:
		e.result = "cancelled"
	default:
		e.result = "suspended"
		due := max(now, now+r.Delay, r.ExecuteAfter)
		next := o.addAttempt(e, e.workspace, now, due)
		next.previous, e.retry, next.latestDue, next.notBefore = e, next, due, earliestStart(now, due-now)
		e.keeper.drained = r.Replays
		if (r.Replays || len(r.Handles) > 0) && o.runDurable[runOf(e.id)] {
			next.replays = e
		}
		if e.durable {
			next.deferKey = ""
		}
		if next.recurrenceStart = e.recurrenceStart; !o.madeProgress(e) {
			next.losses = e.losses
		}
		for _, h := range r.Handles {
			next.waitAny = append(next.waitAny, h.ID)
			if in := o.inputs[h.ID]; in != nil {
				in.awaitedBy[e.id] = true
			}
		}
		next.waiting = o.mustWait(next)
		o.collapse(next)
	}
	return nil
}

// waitFor records what a call waits for before it starts.
func (e *oracleExec) waitFor(indexes []int, arguments []state.Value) *oracleExec {
	for _, i := range indexes {
		if i < len(arguments) {
			e.waitAll = append(e.waitAll, referencedIDs(&arguments[i])...)
		}
	}
	return e
}

// mustWait reports whether an execution must not start yet, based on the results themselves. An
// execution does not wait for executions that may have to wait for it.
func (o *oracle) mustWait(e *oracleExec) bool {
	if len(e.waitAny) > 0 {
		return o.noneFinished(e)
	}
	unfinished := o.unfinishedAmong(e.waitAll, map[string]bool{e.id: true})
	if len(unfinished) == 0 {
		return false
	}
	waiting := o.waitingFor(e)
	for _, id := range unfinished {
		if last, _ := o.outcome(id); !waiting[last] {
			return true
		}
	}
	return false
}

// noneFinished reports whether all handles in e.waitAny are unfinished.
func (o *oracle) noneFinished(e *oracleExec) bool {
	for _, id := range e.waitAny {
		if in := o.inputs[id]; in != nil && in.response != "" {
			return false
		} else if in != nil {
			continue
		}
		if _, result := o.outcome(id); result != "" {
			return false
		}
	}
	return true
}

// unfinishedAmong returns the unfinished executions among ids and among the executions that their
// values refer to.
func (o *oracle) unfinishedAmong(ids []string, seen map[string]bool) (unfinished []string) {
	for _, id := range ids {
		if o.execs[id] == nil || seen[id] {
			continue
		}
		seen[id] = true
		if last, result := o.outcome(id); result == "" {
			unfinished = append(unfinished, id)
		} else {
			unfinished = append(unfinished, o.unfinishedAmong(o.execs[last].refs, seen)...)
		}
	}
	return unfinished
}

// waitingFor returns the executions that have to wait for e. They include the later attempts of its
// callers, which may reuse the calls of earlier attempts.
func (o *oracle) waitingFor(e *oracleExec) map[string]bool {
	return o.dependents(e, func(x *oracleExec) []string {
		if !x.waiting {
			return nil
		}
		return append(o.unfinishedAmong(x.waitAll, map[string]bool{}), x.waitAny...)
	})
}

// mayWaitFor returns a superset of waitingFor(e): the executions that the scheduler may consider to
// be waiting for e. It removes waits in sweeps, so an execution that has not started may still wait
// for a handle that has finished.
func (o *oracle) mayWaitFor(e *oracleExec) map[string]bool {
	return o.dependents(e, func(x *oracleExec) []string {
		if x.session != "" || len(x.waitAll)+len(x.waitAny) == 0 {
			return nil
		}
		reachable := map[string]bool{}
		o.unfinishedAmong(x.waitAll, reachable)
		return slices.AppendSeq(slices.Clone(x.waitAny), maps.Keys(reachable))
	})
}

// dependents returns e and the executions that depend on it through calls, links, retries and the
// handles that awaited returns.
func (o *oracle) dependents(e *oracleExec, awaited func(*oracleExec) []string) map[string]bool {
	waiting := map[string]bool{}
	todo := []*oracleExec{e}
	for len(todo) > 0 {
		w := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if w == nil || waiting[w.id] {
			continue
		}
		waiting[w.id] = true
		if w.parent != nil {
			todo = append(todo, w.parent, o.lastAttempt(w.parent), o.latestAttempt(w.parent))
		}
		for _, id := range o.order {
			x := o.execs[id]
			if x.link == w || x.retry == w || slices.Contains(awaited(x), w.id) {
				todo = append(todo, x)
			}
			for _, hitID := range x.hits {
				if hitID == w.id {
					todo = append(todo, x)
				}
			}
		}
	}
	return waiting
}

// recordWakeups records the executions that resume in this turn, preserving their order where it
// matters. One that resumes may be linked to the successor of one that was abandoned before it.
func (o *oracle) recordWakeups(t *turn) error {
	finished := map[string]bool{}
	var order []string
	for _, ev := range t.out.Events {
		if id := ev.Execution.String(); ev.Kind == core.EventFinished && !finished[id] {
			finished[id] = true
			order = append(order, id)
		}
	}
	for _, id := range o.order {
		if !finished[id] {
			order = append(order, id)
		}
	}
	for _, name := range order {
		e := o.execs[name]
		id, _ := state.ParseExecutionID(name)
		row := o.view.Execution(id)
		if e != nil && row != nil && row.Session != "" && finished[name] {
			if err := o.checkAbandoned(t, o.view, e, row); err != nil {
				return fmt.Errorf("execution %s: %w", name, err)
			}
		}
		switch {
		case e == nil || row == nil || e.result != "":
			continue
		case !e.waiting && row.Wait != state.WaitNone:
			return fmt.Errorf("%s is waiting but has nothing to wait for", name)
		case !e.waiting:
			continue
		case row.Wait == state.WaitNone && o.mustWait(e):
			return fmt.Errorf("%s resumed before its dependencies finished: %v %v", name, e.waitAll, e.waitAny)
		case row.Wait == state.WaitNone:
			e.waiting = false
			if (e.notBefore == 0 || e.becameDue) && !e.markedCancelled {
				if err := o.activate(e, t.now); err != nil {
					return err
				}
			}
		case row.Result == nil && !t.out.More && !(len(e.waitAny) > 0 && o.noneFinished(e)) && len(o.unfinishedAmong(e.waitAll, map[string]bool{e.id: true})) == 0:
			return fmt.Errorf("%s is still waiting for %v %v", name, e.waitAll, e.waitAny)
		}
	}
	return nil
}

// describeWaits describes the handles that executions wait for before they start.
func (s *sim) describeWaits() (descriptions []string) {
	for _, id := range s.oracle.order {
		for _, on := range query.WaitsFor(s.view(), execution(s.view(), id)) {
			descriptions = append(descriptions, id+" waits for "+on.ID)
		}
	}
	return descriptions
}

// checkNoStaleWaits checks that no row waits for something that has finished. Rows that wait for an
// unanswered question may remain.
func (o *oracle) checkNoStaleWaits(v *state.View) error {
	for _, id := range o.order {
		for w := range v.Waits(execution(v, id).ID()) {
			if in := o.inputs[w.On]; in == nil || in.response != "" {
				return fmt.Errorf("%s is still waiting for %s", w.Execution, w.On)
			}
		}
	}
	return nil
}
