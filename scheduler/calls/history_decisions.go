package calls

import (
	"slices"
	"sort"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// decisions collects the questions and event waits of a step that has changed. Once one of them is
// decided, a strict run must not continue past it without replaying it.
type decisions map[int]*inputUse // by input number

// inputUse is the latest use of an input.
type inputUse struct {
	*state.Input
	at position
	// follows is the highest number of a step that the attempt had called by then.
	follows int
}

// add records the inputs that an attempt has used.
func (uses *decisions) add(v *state.View, e *state.Execution) {
	if v.Run(e.Run).Inputs == 0 {
		return
	}
	if *uses == nil {
		*uses = decisions{}
	}
	type use struct {
		request int64
		step    int
		input   *state.Input
	}
	var all []use
	for s := range v.Children(e.ID()) {
		all = append(all, use{request: s.Request, step: s.Number})
	}
	for in := range v.InputsByExecution(e.ID()) {
		all = append(all, use{request: in.Request, input: in})
	}
	for h := range v.Hits(e.ID()) {
		id, _ := state.ParseExecutionID(h.Execution)
		all = append(all, use{h.Request, id.Step, query.VisibleInput(v, e.Workspace, h.Input)})
	}
	sort.Slice(all, func(i, j int) bool { return all[i].request < all[j].request })
	follows := 0
	for _, u := range all {
		if follows = max(follows, u.step); u.input != nil {
			(*uses)[u.input.Number] = &inputUse{u.input, position{e.Attempt, u.request}, follows}
		}
	}
}

func (uses decisions) dropFrom(at position) {
	for number, use := range uses {
		if use.at.compare(at) >= 0 {
			delete(uses, number)
		}
	}
}

// noteSuspension drops the inputs that the function need not use again after suspend(), as
// changedCalls.noteSuspension does for calls.
func (uses decisions) noteSuspension(previous int, unchangedSince func(attempt int) bool, standingAt func(position) standing) {
	for number, use := range uses {
		if use.at.attempt <= previous && unchangedSince(use.at.attempt) || use.at.attempt > previous && standingAt(use.at) == standingWaiting {
			delete(uses, number)
		}
	}
}

// decidedOperations returns the decisions that no attempt has replayed since the latest change,
// oldest first. A timeout of an event wait is one if calls have followed it.
func (r *replay) decidedOperations(calls []ChangedCall) (list []Operation) {
	timeouts := map[string]bool{}
	for _, o := range r.observed {
		if input := o.timedOutWait(); input != "" && (o.pinned || r.hasLaterEffect(o)) {
			timeouts[input] = true
		}
	}
	for _, use := range r.decisions {
		if use.at.attempt >= r.changed.changedAt || use.at.compare(r.checkpointAt) < 0 || !query.IsDecided(use.Input) && !timeouts[use.ID().String()] {
			continue
		}
		if o, repeats := inputOperation(use.Input); repeats {
			o.ByGenerator = r.byGenerator[use.at]
			o.Decision = &Decision{Input: use.Number, TimedOut: !query.IsDecided(use.Input)}
			if i := sort.Search(len(calls), func(i int) bool { return calls[i].Step > use.follows }); i > 0 {
				o.Decision.Follows = calls[i-1].Step
			}
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b Operation) int { return a.Decision.Input - b.Decision.Input })
	seen := map[string]bool{} // an operation stands for all waits with its key
	return slices.DeleteFunc(list, func(o Operation) (duplicate bool) {
		duplicate, seen[o.Names[0]] = seen[o.Names[0]], true
		return duplicate
	})
}
