package consensus

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// Standing describes the health of the servers in the configuration, as seen by the leader.
type Standing struct {
	Servers []ServerStanding // sorted by ID
	Target  int              // desired number of voters; odd
}

// ServerStanding describes the health of one server.
type ServerStanding struct {
	ID                     string
	Voter, Leader, Leaving bool
	Alive                  bool // gossip reports it, though it may be far behind
	Healthy                bool
	Heard                  bool          // it has answered this leader
	For                    time.Duration // how long it has been healthy or unhealthy
	// Due is the time remaining until the leader may replace an unhealthy voter or promote a
	// replica.
	Due time.Duration
}

// Standing returns the health of the servers. The result is false if this node is not the leader or
// has not queried them yet.
func (h *Host) Standing() (Standing, bool) {
	if _, leads := h.leadingTerm(); !leads {
		return Standing{}, false
	}
	m := h.members
	state := m.pilot.GetState()
	if state == nil {
		return Standing{}, false
	}
	out := m.promoter.standing((&pilotDelegate{h: h}).AutopilotConfig(), h.Servers(), state)
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range out.Servers {
		out.Servers[i].Heard = m.heard[out.Servers[i].ID]
	}
	return out, m.heard != nil
}

// standing combines the servers of the current configuration with autopilot's latest state for
// them, using the promoter's rules.
func (p *promoter) standing(c *autopilot.Config, servers []Server, s *autopilot.State) Standing {
	out := Standing{Target: p.target()}
	now, stable := p.now(), p.stableFor(c, s)
	for _, server := range servers {
		one := ServerStanding{ID: server.ID, Voter: server.Voter, Leader: server.Leader, Leaving: p.leaving(server.ID), Alive: true}
		if heard := s.Servers[raft.ServerID(server.ID)]; heard != nil {
			one.Healthy, one.For = heard.Health.Healthy, now.Sub(heard.Health.StableSince)
			one.Alive = heard.Server.NodeStatus == autopilot.NodeAlive
		}
		switch {
		case one.Voter && !one.Healthy && !one.Leaving:
			one.Due = max(p.replaceAfter-one.For, 0)
		case !one.Voter:
			one.Due = max(stable-one.For, 0)
		}
		out.Servers = append(out.Servers, one)
	}
	slices.SortFunc(out.Servers, func(a, b ServerStanding) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Voters returns the number of voters and how many of them are healthy.
func (s Standing) Voters() (all, healthy int) {
	for _, srv := range s.Servers {
		if srv.Voter {
			all++
			if srv.Healthy {
				healthy++
			}
		}
	}
	return all, healthy
}

// RemovalStatus describes what, if anything, blocks the removal of a server.
type RemovalStatus int

const (
	// Removable means that the other servers do not need it.
	Removable RemovalStatus = iota
	// AwaitsReplacement means that a replica will vote in its place.
	AwaitsReplacement
	// AwaitsMajority means that the other voters would have no healthy majority.
	AwaitsMajority
)

// Without reports whether the server can be removed from the configuration, or what blocks that.
func (s Standing) Without(id string) RemovalStatus {
	i := slices.IndexFunc(s.Servers, func(srv ServerStanding) bool { return srv.ID == id })
	if i < 0 || !s.Servers[i].Voter {
		return Removable
	}
	if slices.ContainsFunc(s.Servers, func(srv ServerStanding) bool { return !srv.Voter && !srv.Leaving && srv.Alive }) {
		return AwaitsReplacement
	}
	voters, _ := s.Voters()
	switch {
	case !s.majorityWithout(id):
		return AwaitsMajority
	case voters%2 == 0 || s.Servers[i].Leader:
		return AwaitsReplacement // already replaced, and about to be demoted
	}
	return Removable
}

// majorityWithout reports whether a majority of the voters other than id is healthy.
func (s Standing) majorityWithout(id string) bool {
	others, healthy := 0, 0
	for _, srv := range s.Servers {
		if srv.Voter && srv.ID != id {
			others++
			if srv.Healthy {
				healthy++
			}
		}
	}
	return others > 0 && healthy >= others/2+1
}
