package consensus

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// Health describes the health of the servers in the configuration, as seen by the leader.
type Health struct {
	Servers []ServerHealth // sorted by ID
	Target  int            // desired number of voters; odd
}

// ServerHealth describes the health of one server.
type ServerHealth struct {
	ID                     string
	Voter, Leader, Leaving bool
	Alive                  bool // gossip reports it as alive, though it may be far behind
	Healthy                bool
	Responded              bool          // it has responded to this leader
	Duration               time.Duration // how long it has been healthy or unhealthy
	// Remaining is the time left until the leader may replace an unhealthy voter or promote a
	// replica.
	Remaining time.Duration
}

// Health returns the health of the servers. The boolean is false if this node is not the leader or
// has not queried them yet.
func (h *Host) Health() (Health, bool) {
	if _, isLeader := h.leadingTerm(); !isLeader {
		return Health{}, false
	}
	m := h.members
	state := m.pilot.GetState()
	if state == nil {
		return Health{}, false
	}
	out := m.promoter.health((&pilotDelegate{h: h}).AutopilotConfig(), h.Servers(), state)
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range out.Servers {
		out.Servers[i].Responded = m.responded[out.Servers[i].ID]
	}
	return out, m.responded != nil
}

// health combines the servers of the current configuration with autopilot's latest state for them,
// using the promoter's rules.
func (p *promoter) health(c *autopilot.Config, servers []Server, s *autopilot.State) Health {
	out := Health{Target: p.target()}
	now, stabilizationTime := p.now(), p.stableFor(c, s)
	for _, server := range servers {
		entry := ServerHealth{ID: server.ID, Voter: server.Voter, Leader: server.Leader, Leaving: p.leaving(server.ID), Alive: true}
		if observed := s.Servers[raft.ServerID(server.ID)]; observed != nil {
			entry.Healthy, entry.Duration = observed.Health.Healthy, now.Sub(observed.Health.StableSince)
			entry.Alive = observed.Server.NodeStatus == autopilot.NodeAlive
		}
		switch {
		case entry.Voter && !entry.Healthy && !entry.Leaving:
			entry.Remaining = max(p.replaceAfter-entry.Duration, 0)
		case !entry.Voter:
			entry.Remaining = max(stabilizationTime-entry.Duration, 0)
		}
		out.Servers = append(out.Servers, entry)
	}
	slices.SortFunc(out.Servers, func(a, b ServerHealth) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Voters returns the number of voters and how many of them are healthy.
func (s Health) Voters() (total, healthy int) {
	for _, srv := range s.Servers {
		if srv.Voter {
			total++
			if srv.Healthy {
				healthy++
			}
		}
	}
	return total, healthy
}

// RemovalStatus describes what, if anything, blocks the removal of a server.
type RemovalStatus int

const (
	// Removable means that the remaining servers do not need the server.
	Removable RemovalStatus = iota
	// AwaitsReplacement means that a replica will vote in its place.
	AwaitsReplacement
	// AwaitsMajority means that the other voters would have no healthy majority.
	AwaitsMajority
)

// RemovalStatus reports whether the server can be removed from the configuration, or what blocks
// its removal.
func (s Health) RemovalStatus(id string) RemovalStatus {
	i := slices.IndexFunc(s.Servers, func(srv ServerHealth) bool { return srv.ID == id })
	if i < 0 || !s.Servers[i].Voter {
		return Removable
	}
	if slices.ContainsFunc(s.Servers, func(srv ServerHealth) bool { return !srv.Voter && !srv.Leaving && srv.Alive }) {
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
func (s Health) majorityWithout(id string) bool {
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
