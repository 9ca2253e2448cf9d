package consensus

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// pilotDelegate provides autopilot with information about the servers.
type pilotDelegate struct{ h *Host }

var _ autopilot.ApplicationIntegration = (*pilotDelegate)(nil)

// AutopilotConfig leaves dead server cleanup disabled: a dead voter is replaced, never just
// removed.
func (d *pilotDelegate) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		LastContactThreshold:    d.h.cfg.scaled(200 * time.Millisecond),
		MaxTrailingLogs:         250,
		ServerStabilizationTime: d.h.cfg.StableFor,
	}
}

func (d *pilotDelegate) NotifyState(*autopilot.State) {}

// KnownServers returns the servers that gossip reports as alive. Gossip can only mark a server as
// unhealthy; to be healthy, a server must respond.
func (d *pilotDelegate) KnownServers() map[raft.ServerID]*autopilot.Server {
	known := map[raft.ServerID]*autopilot.Server{}
	for _, m := range append(d.h.cfg.Members(), MemberInfo{ID: d.h.id}) { // gossip may not have started yet
		known[raft.ServerID(m.ID)] = &autopilot.Server{
			ID: raft.ServerID(m.ID), Name: m.ID, Address: raft.ServerAddress(m.ID),
			NodeStatus: autopilot.NodeAlive, NodeType: autopilot.NodeVoter, IsLeader: m.ID == d.h.id,
		}
	}
	return known
}

// FetchServerStats queries all servers concurrently. A server that does not respond is reported as
// never contacted, because autopilot would otherwise keep its last good stats.
func (d *pilotDelegate) FetchServerStats(ctx context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := map[raft.ServerID]*autopilot.ServerStats{}
	replies := map[string]*status{} // nil means that the server did not respond
	cluster := d.h.cfg.Dir.Identity().ClusterID
	for id := range servers {
		wg.Go(func() {
			st := d.h.status()
			if string(id) != d.h.id {
				resp, err := d.h.call(ctx, string(id), rpcRequest{Kind: rpcStatus, Cluster: cluster})
				if st = resp.Status; err != nil {
					st = nil
				}
			}
			mu.Lock()
			defer mu.Unlock()
			replies[string(id)] = st
			if st == nil {
				st = &status{SinceContact: -1}
			}
			out[id] = &autopilot.ServerStats{LastContact: time.Duration(st.SinceContact) * time.Millisecond, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
		})
	}
	wg.Wait()
	d.h.members.handleReplies(ctx, replies)
	return out
}

// RemoveFailedServer is never called, because dead server cleanup is disabled.
func (d *pilotDelegate) RemoveFailedServer(*autopilot.Server) {}

// promoter decides which servers vote (DESIGN.md 8). It keeps the number of voters odd, promoting
// replicas in back-to-back pairs, up to the replicated setting. A voter that has been unresponsive
// for too long is replaced: a healthy replica is promoted first, and then the dead voter is demoted
// to a replica, so the quorum never depends on more servers than before. A failure alone never
// demotes a voter.
//
// A voter that an operator has removed from the mesh is replaced in the same way, but immediately,
// and even if it is healthy.
type promoter struct {
	voters       func() int
	leaving      func(id string) bool // reports whether an operator has requested its removal
	replaceAfter time.Duration
	now          func() time.Time
	setSoleVoter func(bool) // called with true if the leader is the only voter and no promotion is planned; may be nil
}

var _ autopilot.Promoter = (*promoter)(nil)

func (p *promoter) GetServerExt(*autopilot.Config, *autopilot.ServerState) any { return nil }
func (p *promoter) GetStateExt(*autopilot.Config, *autopilot.State) any        { return nil }
func (p *promoter) IsPotentialVoter(autopilot.NodeType) bool                   { return true }

func (p *promoter) GetNodeTypes(_ *autopilot.Config, s *autopilot.State) map[raft.ServerID]autopilot.NodeType {
	types := map[raft.ServerID]autopilot.NodeType{}
	for id := range s.Servers {
		types[id] = autopilot.NodeVoter
	}
	return types
}

func (p *promoter) FilterFailedServerRemovals(*autopilot.Config, *autopilot.State, *autopilot.FailedServers) *autopilot.FailedServers {
	return &autopilot.FailedServers{}
}

// initialStableFor is how long a node must be healthy to become one of the first three voters. A
// mesh that cannot yet survive any failure gains more from additional voters than it risks from an
// unstable one.
const initialStableFor = 2 * time.Second

// stableFor returns how long a replica must be healthy before it may vote.
func (p *promoter) stableFor(c *autopilot.Config, s *autopilot.State) time.Duration {
	stabilizationTime := s.ServerStabilizationTime(c)
	if len(s.Voters) < 3 {
		stabilizationTime = min(stabilizationTime, initialStableFor)
	}
	return stabilizationTime
}

// target returns the desired number of voters.
func (p *promoter) target() int { return max((p.voters()-1)|1, 1) }

func (p *promoter) CalculatePromotionsAndDemotions(c *autopilot.Config, s *autopilot.State) autopilot.RaftChanges {
	next := p.decide(c, s)
	if p.setSoleVoter != nil {
		p.setSoleVoter(len(s.Voters) == 1 && len(next.Promotions) == 0)
	}
	return next
}

func (p *promoter) decide(c *autopilot.Config, s *autopilot.State) autopilot.RaftChanges {
	var dead, spare, candidates []raft.ServerID
	healthy, voters := 0, 0
	stabilizationTime := p.stableFor(c, s)
	for id, srv := range s.Servers {
		isLeaving := p.leaving(string(id))
		switch {
		case srv.HasVotingRights():
			voters++
			if srv.Health.Healthy {
				healthy++
			}
			if srv.State == autopilot.RaftLeader {
				continue // the leader neither replaces nor demotes itself
			}
			if isLeaving || !srv.Health.Healthy && p.now().Sub(srv.Health.StableSince) >= p.replaceAfter {
				dead = append(dead, id)
			} else {
				spare = append(spare, id)
			}
		case !isLeaving && srv.Health.IsStable(p.now(), stabilizationTime):
			candidates = append(candidates, id)
		}
	}
	byID := func(a, b raft.ServerID) int { return strings.Compare(string(a), string(b)) }
	for _, ids := range [][]raft.ServerID{dead, spare, candidates} {
		slices.SortFunc(ids, byID)
	}
	if p.leaving(string(s.Leader)) { // transfer leadership; the next leader replaces this one
		if next := leaderCandidates(p, s); len(next) > 0 {
			return autopilot.RaftChanges{Leader: next[0]}
		}
		return autopilot.RaftChanges{Promotions: candidates[:min(len(candidates), 1)]}
	}
	return computeChanges(p.target(), voters, healthy, dead, spare, candidates)
}

// leaderCandidates returns the voters that could take over from a leader that is being removed.
func leaderCandidates(p *promoter, s *autopilot.State) (ids []raft.ServerID) {
	for id, srv := range s.Servers {
		if srv.State == autopilot.RaftVoter && srv.Health.Healthy && !p.leaving(string(id)) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// computeChanges computes the promotions and demotions. target is odd.
func computeChanges(target, voters, healthy int, dead, spare, candidates []raft.ServerID) autopilot.RaftChanges {
	switch even := voters%2 == 0; {
	case len(dead) > 0 && (even || voters > target):
		if healthy >= voters/2+1 {
			return autopilot.RaftChanges{Demotions: dead[:1]}
		}
	case voters > target:
		return autopilot.RaftChanges{Demotions: spare[max(len(spare)-(voters-target), 0):]}
	case len(dead) > 0 && len(candidates) > 0:
		return autopilot.RaftChanges{Promotions: candidates[:1]}
	case voters < target:
		n := min(len(candidates), target-voters)
		if (voters+n)%2 == 0 {
			n--
		}
		return autopilot.RaftChanges{Promotions: candidates[:max(n, 0)]}
	}
	return autopilot.RaftChanges{}
}
