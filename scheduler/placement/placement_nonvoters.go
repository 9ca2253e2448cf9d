package placement

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// NonVoterTimeout is how long, in milliseconds, a call whose node was lost waits for a busy
// non-voter before it starts on a voter. The wait is bounded because the non-voter may never become
// free: its executions may even depend on the call. It ends before ReserveAfter, so no capacity is
// reserved on a voter that the call would then decline.
const NonVoterTimeout = 30_000

// avoidVoters returns the agent for an execution that could start on chosen. If a node was lost
// under an earlier attempt, it prefers a non-voter or worker, whose loss cannot cost the quorum. It
// returns nil if the execution must wait for one. Only calls that were running on lost nodes wait,
// so the cost of skipping them does not depend on the backlog.
func (p *placer) avoidVoters(chosen *candidate, m demand, overcommit bool) *candidate {
	e := m.Execution
	if e.Attempt == 1 || p.soft.IsVoter == nil || len(query.EarlierNodeLosses(p.view, e)) == 0 || !p.soft.IsVoter(chosen.session.Node) {
		return chosen
	}
	// Disconnected sessions count too: if the lost node was the leader, they are still reconnecting.
	nonVoters := map[string]bool{}
	for _, s := range eligibleSessions(p.view, e) {
		otherCode := e.Files != "" && chosen.hasFiles(e) && s.FilesDigest(e.Class()) != e.Files
		if s.Slots > 0 && !otherCode && !p.soft.IsVoter(s.Node) {
			nonVoters[s.ID] = true
		}
	}
	connected := slices.DeleteFunc(slices.Clone(p.candidates[e.Workspace]), func(c *candidate) bool {
		return !nonVoters[c.session.ID] || !c.serves(e.Class())
	})
	if a, _ := p.choose(connected, m, overcommit); a != nil {
		return a
	}
	deadline := query.WaitingSince(e) + NonVoterTimeout
	if len(nonVoters) == 0 || p.now >= deadline {
		return chosen
	}
	if p.nonVoterDeadline == 0 || deadline < p.nonVoterDeadline {
		p.nonVoterDeadline = deadline
	}
	return nil
}

// NonVoterSuffix returns a note to append to a wait reason if the execution may be waiting for a
// non-voter. The replicated state does not say which nodes vote.
func NonVoterSuffix(v *state.View, e *state.Execution, now int64) string {
	losses, deadline := query.EarlierNodeLosses(v, e), query.WaitingSince(e)+NonVoterTimeout
	if len(losses) == 0 || now >= deadline {
		return ""
	}
	return fmt.Sprintf(". Because %s was lost while running it, it waits until %s for a worker or non-voter, if one can run it", losses[0].NodeName, query.FormatUTCTime(deadline))
}
