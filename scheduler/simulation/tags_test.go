package simulation

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// simTags are all the tags in the simulation.
var simTags = []string{"gpu:a", "gpu:b", "region:eu", "region:us"}

// randomTags selects each of simTags with the given probability in percent.
func randomTags(rng *rand.Rand, percent int) state.Tags {
	tags := state.Tags{}
	for _, t := range simTags {
		if name, value, _ := strings.Cut(t, ":"); rng.IntN(100) < percent {
			tags[name] = append(tags[name], value)
		}
	}
	return tags
}

// randomRequires returns random tags for a call: usually none, and sometimes a name without values,
// which removes an inherited tag.
func randomRequires(rng *rand.Rand) state.Tags {
	if rng.IntN(100) < 60 {
		return nil
	}
	tags := randomTags(rng, 35)
	if rng.IntN(3) == 0 {
		tags["gpu"] = nil
	}
	return tags
}

// assignTags sets the tags of a new session. Once faults have ended, the first agent, which serves
// all targets, can run everything.
func (a *simAgent) assignTags() {
	a.provides, a.accepts, a.runsEverything = randomTags(a.rng, 50), nil, false
	if a.chance(25) {
		a.accepts = randomTags(a.rng, 30)
	}
	if a.faultsDisabled && a.first {
		a.provides, a.accepts, a.runsEverything = state.Tags{"gpu": {"a", "b"}, "region": {"eu", "us"}}, nil, true
	}
}

// setNeeds records an execution's requirements, combining the run's tags and its own.
func (e *oracleExec) setNeeds(run, own state.Tags) {
	e.needs = map[string]map[string]bool{}
	for _, layer := range []state.Tags{run, own} {
		for name, values := range layer {
			e.needs[name] = map[string]bool{}
			for _, v := range values {
				e.needs[name][v] = true
			}
		}
	}
}

// sameNode is the oracle's name for the requirement to run on the caller's node.
const sameNode = "same node"

// callerNodeGone reports whether an execution needs its caller's node, and that node no longer
// serves its workspace.
func (o *oracle) callerNodeGone(e *oracleExec) bool {
	for _, s := range o.sessions {
		if e.needs[sameNode][s.node] && !s.lost && s.workspace == e.workspace {
			return false
		}
	}
	return e.needs[sameNode] != nil
}

// tagsMatch reports whether a session's tags allow an execution.
func (o *oracle) tagsMatch(session string, e *oracleExec) bool {
	s := o.sessions[session]
	for name, oneOf := range e.needs {
		matched := len(oneOf) == 0 || name == sameNode && oneOf[s.node]
		for _, offered := range []state.Tags{s.provides, s.accepts} {
			for _, v := range offered[name] {
				matched = matched || oneOf[v]
			}
		}
		if !matched {
			return false
		}
	}
	for name, values := range s.accepts {
		required := false
		for _, v := range values {
			required = required || e.needs[name][v]
		}
		if !required {
			return false
		}
	}
	return true
}

// checkReasons checks the explanations for queued executions: each reports that no session can take
// the execution if and only if that is true.
func (o *oracle) checkReasons(v *state.View) error {
	reasonByClass := map[state.Class]string{}
	for _, id := range o.order {
		e := execution(v, id)
		if !e.Queued() {
			continue
		}
		reason, cached := reasonByClass[e.Class()]
		if !cached {
			reason = query.NoSessionReason(v, e.Class())
			reasonByClass[e.Class()] = reason
		}
		eligible := o.eligibleSession(v, o.execs[id], e)
		if (eligible == "") != (reason != "") {
			return fmt.Errorf("the reason for %s is %q, but the eligible session is %q", id, reason, eligible)
		}
	}
	return nil
}

// eligibleSession returns a session that is not draining and could run an execution if it had
// capacity, or "" if there is none.
func (o *oracle) eligibleSession(v *state.View, want *oracleExec, e *state.Execution) (id string) {
	for s := range v.Sessions() {
		if s.State == state.SessionOpen && s.Serves(e.Class()) && o.tagsMatch(s.ID, want) && hasResources(s, e) {
			id = s.ID
		}
	}
	return id
}
