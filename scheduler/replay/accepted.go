package replay

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func parseAccepted(ids []string) (byHash map[string][]string) {
	for _, id := range ids {
		if byHash == nil {
			byHash = map[string][]string{}
		}
		recorded, hash := query.SplitDifferenceID(id)
		byHash[hash] = append(byHash[hash], recorded)
	}
	return byHash
}

// acceptsCall reports whether a user has accepted a call. If it takes the place of the earlier call
// that was shown, that one no longer counts.
func (a *Attempt) acceptsCall(c *Call) bool {
	if len(a.accepted) == 0 {
		return false
	}
	shown := a.accepted[a.callHash(c)]
	for _, recorded := range shown {
		step, _ := strconv.Atoi(recorded) // there is no step 0
		if earlier := a.changed.unmatched[step]; earlier.Target == c.Target || earlier.Gone {
			a.changed.remove(step)
			a.owed.remove(step)
		}
	}
	return len(shown) > 0
}

// replacesBadResult reports whether a user has allowed all unmatched calls of c's target to repeat, so that c
// may take the place of one with other arguments.
func (a *Attempt) replacesBadResult(c *Call) bool {
	return slices.Contains(a.recomputed, c.Target) && a.owed.byTarget[c.Target]+a.changed.byTarget[c.Target] == 0
}

// acceptsOperation is like acceptsCall for a question or an event.
func (a *Attempt) acceptsOperation(o *Operation) bool {
	if len(a.accepted) == 0 {
		return false
	}
	shown := a.accepted[a.operationHash(o)]
	for _, earlier := range slices.Clone(a.operations.decided) {
		if earlier.Kind == o.Kind && slices.Contains(shown, decisionName(&earlier)) {
			a.operations.match(&Operation{Operation: earlier})
		}
	}
	return len(shown) > 0
}

func (a *Attempt) callHash(c *Call) string { return query.NewCallHash(a.target, c.Replay.Call) }

func (a *Attempt) operationHash(o *Operation) string {
	return query.NewCallHash(a.target, strings.Join(o.Names[:min(len(o.Names), 1)], ""))
}

// decisionName returns the first part of the ID of a difference with a decision.
func decisionName(o *calls.Operation) string { return "i" + strconv.Itoa(o.Decision.Input) }
