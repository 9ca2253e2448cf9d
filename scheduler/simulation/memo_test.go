package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// randomizeMemo sets a call's memo options and usually picks its target and arguments from a small
// set, so that other calls match it. The first argument, the maximum call depth, is always part of
// the key, so no execution waits for one of its ancestors.
func randomizeMemo(r *calls.SubmitStep, depth byte, rng *rand.Rand) {
	seed := rng.Uint64()
	if rng.IntN(5) > 0 {
		seed = 1
	}
	if r.Type == state.TypeTask && rng.IntN(6) > 0 {
		r.Module, r.Target = "m", "a"
	}
	r.Arguments = []state.Value{program(depth, seed), {Data: []byte(fmt.Sprint(rng.IntN(2)))}}
	all, first := &calls.Memo{Params: query.Params{All: true}}, &calls.Memo{Params: query.Params{Indexes: []int{0}}}
	r.Memo = []*calls.Memo{nil, nil, nil, all, all, first, first, {Off: true}, {Params: query.Params{Indexes: []int{1, 0}}},
		{Params: query.Params{Indexes: []int{0, 7}}}}[rng.IntN(10)]
}

// memoKey returns the key of the calls that may share this call's result, or "" for none.
func (o *oracle) memoKey(parent *oracleExec, r *calls.SubmitStep) string {
	memo := o.memoKeyIgnoringNode(parent, r)
	if memo == "" || !r.SameNode || r.Once {
		return memo
	}
	for parent.previous != nil && parent.previous.result == "suspended" {
		parent = parent.previous
	}
	return memo + " on " + parent.node
}

func (o *oracle) memoKeyIgnoringNode(parent *oracleExec, r *calls.SubmitStep) string {
	indexes, run := []int{}, runOf(parent.id)
	switch {
	case r.Memo == nil && o.runDurable[run]:
		return fmt.Sprintf("%s %d %d", durableCallKey(r), parent.recurrenceStart, r.Equal) + " by " + step(parent.id)
	case r.Memo == nil && !o.runMemo[run], r.Memo != nil && r.Memo.Off:
		return ""
	case r.Memo == nil || r.Memo.All:
		for i := range r.Arguments {
			indexes = append(indexes, i)
		}
	default:
		indexes = r.Memo.Indexes
	}
	parts := []string{run, r.Module, r.Target}
	for _, i := range indexes {
		text := "nothing"
		if i < len(r.Arguments) {
			text = fmt.Sprintf("%x", r.Arguments[i].Data)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " ")
}

// reusable returns the executions with a memo key that are unfinished or returned a value, oldest
// first. If ownCall is set, the caller is repeating its own call, and a lost execution that must
// not run twice is also reusable.
func (o *oracle) reusable(caller *oracleExec, memo string, ownCall bool) (found []*oracleExec) {
	for _, id := range o.order {
		e := o.execs[id]
		if e.memo != memo || !o.inherits(caller.workspace, e.workspace) || e.markedCancelled && e.result == "" {
			continue
		}
		if ownCall && o.replaysOtherStep(caller, memo, id) {
			continue
		}
		last, result := o.outcome(id)
		reusable := strings.HasPrefix(result, "value") || ownCall && staysLost(e, o.execs[last], caller)
		if reusable || result == "" && !o.execs[last].markedCancelled {
			found = append(found, e)
		}
	}
	return found
}

// staysLost reports whether caller gets the loss of last, which must not run twice, for its earlier
// call e. If e only shares the outcome of last and may itself be repeated, the loss is an ordinary
// failure: a retry of the caller makes the call again.
func staysLost(e, last, caller *oracleExec) bool {
	return last.once && last.wasLost && (e.once || attempt(e.parent.id) >= attempt(resumedFrom(caller).id))
}

// resumedFrom returns the attempt that e continues after any suspensions and losses, or e itself.
func resumedFrom(e *oracleExec) *oracleExec {
	for e.previous != nil && (e.previous.result == "suspended" || e.previous.resumed) {
		e = e.previous
	}
	return e
}

// replayedCalls returns the executions that the attempts which parent replays have received for
// calls with this memo key.
func (o *oracle) replayedCalls(parent *oracleExec, memo string) (ids []string) {
	for earlier := parent.replays; earlier != nil; earlier = earlier.replays {
		ids = slices.AppendSeq(ids, maps.Values(earlier.hits))
		for _, c := range earlier.children {
			if attempt(c.id) == 1 {
				ids = append(ids, c.id)
			}
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return o.execs[id].memo != memo })
}

// replaysOtherStep reports whether a replay must not get an execution, because the attempts that it
// replays have resolved the call to another step.
func (o *oracle) replaysOtherStep(parent *oracleExec, memo, id string) bool {
	used := o.replayedCalls(parent, memo)
	return len(used) > 0 && !slices.ContainsFunc(used, func(u string) bool { return step(u) == step(id) })
}

// replayedFailures returns the failed calls with this memo key that must be replayed to a resumed
// attempt.
func (o *oracle) replayedFailures(parent *oracleExec, memo string) (ids []string) {
	for _, id := range o.replayedCalls(parent, memo) {
		last := o.lastAttempt(o.execs[id])
		_, result := o.outcome(id)
		rerun := o.latestAttempt(last) != last
		if result != "" && !strings.HasPrefix(result, "value") && !rerun {
			ids = append(ids, id)
		}
	}
	return ids
}

// failedReruns returns the executions with the memo key that follow a rerun which a user requested
// for this attempt of the caller, and which has failed. The rerun must be the latest one of a step
// that an earlier attempt of the caller created, and it answers only one call.
func (o *oracle) failedReruns(caller *oracleExec, memo string, ownCall bool) (found []*oracleExec) {
	for _, id := range o.order {
		e := o.execs[id]
		if e.memo != memo || e.workspace != caller.workspace || o.lastAttempt(e) != o.latestAttempt(e) {
			continue
		}
		rerun := o.execs[o.firstAttempt(id)]
		_, result := o.outcome(id)
		switch {
		case attempt(rerun.id) == 1 || rerun.createdAt < resumedFrom(caller).createdAt:
		case result == "" || strings.HasPrefix(result, "value"):
		case attempt(caller.id) == 1 || e.parent == caller || step(e.parent.id) != step(caller.id):
		case e.parent.recurrenceStart != caller.recurrenceStart:
		case slices.ContainsFunc(slices.Collect(maps.Values(caller.hits)), func(hit string) bool { return step(hit) == step(id) }):
		case ownCall && o.replaysOtherStep(caller, memo, id):
		default:
			found = append(found, e)
		}
	}
	return found
}

// unknownOutcomes returns the calls with a memo key whose last process neither returned nor raised.
func (o *oracle) unknownOutcomes(caller *oracleExec, memo string) (ids []string) {
	lastStarted := map[[2]string]*oracleExec{}
	for _, id := range o.order {
		e := o.execs[id]
		hasStarted := e.session != "" || e.host != nil
		if e.memo == memo && hasStarted && o.inherits(caller.workspace, e.workspace) &&
			!o.replaysOtherStep(caller, memo, id) {
			lastStarted[[2]string{step(id), e.workspace}] = e
		}
	}
	for _, e := range lastStarted {
		raised := strings.HasPrefix(e.result, "error") && (!e.wasLost || strings.HasPrefix(e.result, tooManyLosses))
		if !raised && !strings.HasPrefix(e.result, "value") && e.result != "recurred" {
			ids = append(ids, o.firstAttempt(e.id))
		}
	}
	return ids
}

// memoCandidates returns the executions that a call may resolve to, and whether it may create a
// step instead. In order of precedence, it gets a failure that it replays, the failure of a rerun,
// the newest reusable execution, or an unknown outcome. That is not unique if several were created at the same time, or
// if the scheduler may skip one that could be waiting for the caller.
func (o *oracle) memoCandidates(caller *oracleExec, memo string, ownCall, once bool) (ids []string, mayCreate bool) {
	if memo == "" {
		return nil, true
	}
	if failed := o.replayedFailures(caller, memo); ownCall && len(failed) > 0 {
		return failed, false
	}
	found := o.failedReruns(caller, memo, ownCall)
	if len(found) == 0 {
		found = o.reusable(caller, memo, ownCall)
	}
	if len(found) == 0 && ownCall && once {
		ids = o.unknownOutcomes(caller, memo)
		return ids, len(ids) == 0
	}
	mayCreate = true
	var newest int64
	for _, e := range slices.Backward(found) {
		if e.createdAt < newest {
			break
		}
		if last, result := o.outcome(e.id); ownCall || result != "" || !o.mayWaitFor(caller)[last] {
			newest, mayCreate = e.createdAt, false
		}
		if ownCall {
			ids = append(ids, o.firstAttempt(e.id))
		} else {
			ids = append(ids, e.id)
		}
	}
	return ids, mayCreate
}

// checkMemoHit checks a call that may have reused an existing execution. created reports whether it
// had to create a step instead.
func (o *oracle) checkMemoHit(parent *oracleExec, r *calls.SubmitStep, memo, gotID string) (created bool, err error) {
	candidates, mayCreate := o.memoCandidates(parent, memo, r.Memo == nil && o.runDurable[runOf(parent.id)], r.Once)
	if !slices.Contains(candidates, gotID) {
		if mayCreate {
			return true, nil
		}
		return false, fmt.Errorf("want one of %v, which have the same memo key", candidates)
	}
	if parent.hits == nil {
		parent.hits = map[int64]string{}
	}
	parent.hits[r.Number] = gotID
	return false, nil
}

// raceWithUser makes a call that matches an existing call, right after a user has acted on that
// call. If the user cancelled the caller of the unfinished call, the call must not be reused. If
// the user reran the call, the new attempt must be reused.
func (b *simExecution) raceWithUser(r *calls.SubmitStep) {
	rerun := b.rng.IntN(2) == 0
	for e := range b.view().RunExecutions(runOf(b.id), 2) {
		step := b.view().Step(e.ID().StepID())
		if e.Result != nil && !rerun || step.MemoKey == "" || step.Parent == b.id && !rerun || step.Arguments[0].Data[0] >= b.depth {
			continue
		}
		workspace := execution(b.view(), b.id).Workspace
		if rerun {
			b.send(&runs.RerunStep{RequestID: randomULID(b.now, b.rng), Workspace: workspace, Step: step.ID().String()}, nil)
		} else {
			b.send(&runs.Cancel{Workspace: workspace, Execution: step.Parent}, nil)
		}
		r.Type, r.Module, r.Target, r.Arguments, r.Sent = step.Type, step.Module, step.Target, step.Arguments, step.Sent
		r.Memo = &calls.Memo{Params: query.Params{All: true}}
		return
	}
}
