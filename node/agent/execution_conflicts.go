package agent

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// conflict is the recorded effect that a new call may repeat, or the recorded decision that it may
// contradict. At most one field is set.
type conflict struct {
	call    scheduler.ChangedCall
	nested  state.UnmatchedCall
	decided *scheduler.Operation
}

// hasConflict is the rule of strict runs. It is cheap, unlike conflictOf.
func (d *divergence) hasConflict(c *call) bool {
	return !c.Replay.Accepted && (d.changed.mayBeRepeatedBy(c) || d.changed.nestedRepeatedBy(c).Step != "" || d.contradictedByCall(c) != nil)
}

// conflictOf returns the conflict of a new call.
func (d *divergence) conflictOf(c *call) conflict {
	switch {
	case c.Replay.Accepted:
		return conflict{}
	case d.changed.mayBeRepeatedBy(c):
		return conflict{call: d.changed.repeatedBy(c)}
	case d.changed.nestedRepeatedBy(c).Step != "":
		return conflict{nested: d.changed.nestedRepeatedBy(c)}
	}
	return conflict{decided: d.contradictedByCall(c)}
}

func (d *divergence) contradictedByCall(c *call) *scheduler.Operation {
	if c.ContinuesMap {
		return nil
	}
	return d.contradicted(c.Once)
}

// contradicted returns the oldest decision that has not been replayed, or nil. Unless anywhere is set,
// it counts only once the replay has reached its place, so that a call can be added further up.
func (d *divergence) contradicted(anywhere bool) *scheduler.Operation {
	if decided := d.operations.decided; len(decided) > 0 && (anywhere || !d.changed.isBefore(decided[0].Decision.Follows)) {
		first := decided[0]
		return &first
	}
	return nil
}

func parseAccepted(ids []string) (byHash map[string][]string) {
	for _, id := range ids {
		if byHash == nil {
			byHash = map[string][]string{}
		}
		recorded, hash := scheduler.SplitDifferenceID(id)
		byHash[hash] = append(byHash[hash], recorded)
	}
	return byHash
}

// acceptsCall reports whether a user has accepted a call by the function caller. If it takes the place
// of the earlier call that was shown, that one no longer counts.
func (d *divergence) acceptsCall(caller string, c *call) bool {
	if len(d.accepted) == 0 {
		return false
	}
	shown := d.accepted[scheduler.NewCallHash(caller, c.Replay.Call)]
	for _, recorded := range shown {
		step, _ := strconv.Atoi(recorded) // there is no step 0
		if earlier := d.changed.unmatched[step]; earlier.Target == c.Target || earlier.Gone {
			d.changed.remove(step)
		}
	}
	return len(shown) > 0
}

// acceptsOperation is like acceptsCall for a question or an event.
func (d *divergence) acceptsOperation(caller string, o *operation) bool {
	if len(d.accepted) == 0 {
		return false
	}
	shown := d.accepted[operationHash(caller, o)]
	d.operations.decided = slices.DeleteFunc(d.operations.decided, func(earlier scheduler.Operation) bool {
		return earlier.Kind == o.Kind && slices.Contains(shown, decisionName(&earlier))
	})
	return len(shown) > 0
}

func operationHash(caller string, o *operation) string {
	return scheduler.NewCallHash(caller, strings.Join(o.Names[:min(len(o.Names), 1)], ""))
}

// decisionName returns the first part of the ID of a difference with a decision.
func decisionName(o *scheduler.Operation) string { return "i" + strconv.Itoa(o.Decision.Input) }
