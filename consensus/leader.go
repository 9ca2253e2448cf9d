package consensus

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// Server is one member of the Raft configuration.
type Server struct {
	ID     string
	Voter  bool
	Leader bool
}

// ID returns this node's ID.
func (h *Host) ID() string { return h.id }

// running returns the Raft instance and whether it has been started.
func (h *Host) running() (*raft.Raft, bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.raft, h.raft != nil
}

// Leader returns the ID of the known leader, this node's term, and whether this node is the leader.
// id is empty if no leader is known.
func (h *Host) Leader() (id string, term uint64, isSelf bool) {
	r, ok := h.running()
	if !ok {
		return "", 0, false
	}
	if term, ok := h.leadingTerm(); ok {
		return h.id, term, true
	}
	_, lid := r.LeaderWithID()
	if string(lid) == h.id {
		lid = "" // leadership has just ended, or has not begun
	}
	return string(lid), r.CurrentTerm(), false
}

// leadingTerm returns the current term and whether this node is the leader in it. The state is read
// between two reads of the term. Terms never decrease, so if both reads agree, the state belongs to
// that term.
func (h *Host) leadingTerm() (uint64, bool) {
	r, ok := h.running()
	if !ok {
		return 0, false
	}
	term := r.CurrentTerm()
	return term, r.State() == raft.Leader && r.CurrentTerm() == term
}

// Servers returns the latest configuration, committed or not.
func (h *Host) Servers() []Server {
	r, ok := h.running()
	if !ok {
		return nil
	}
	leader, _, _ := h.Leader()
	var out []Server
	for _, s := range r.GetConfiguration().Configuration().Servers {
		out = append(out, Server{ID: string(s.ID), Voter: s.Suffrage == raft.Voter, Leader: string(s.ID) == leader})
	}
	return out
}

// IsSoleVoter reports whether this node is the leader and only voter, and will call
// Config.BeforeSecondVoter before another voter is added. Until then no other node can decide
// anything.
func (h *Host) IsSoleVoter() bool {
	voters := h.voterIDs()
	return h.soleVoter.Load() && len(voters) == 1 && voters[0] == h.id
}

// setSoleVoter is called by autopilot, on the same goroutine, before each change to the set of
// voters.
func (h *Host) setSoleVoter(sole bool) {
	if h.soleVoter.Swap(sole) && !sole && h.cfg.BeforeSecondVoter != nil {
		h.cfg.BeforeSecondVoter()
	}
}

func (h *Host) voterIDs() []string {
	var ids []string
	for _, s := range h.Servers() {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// ConfirmTerm returns once a majority of the voters, queried after the call began, has confirmed
// that the term in which this node leads is still current. Concurrent callers share one round. It
// returns ErrNotLeader if another term has begun or this node is not the leader, and ErrNoQuorum if
// too few voters responded.
func (h *Host) ConfirmTerm(ctx context.Context) (Confirmation, error) {
	if _, ok := h.leadingTerm(); !ok {
		return Confirmation{}, ErrNotLeader
	}
	return h.confirmer.confirm(ctx)
}

func (h *Host) queryTerm(ctx context.Context, id string, term uint64) (rpcResponse, error) {
	return h.call(ctx, id, rpcRequest{Kind: rpcTerm, Cluster: h.cfg.Dir.Identity().ClusterID, Term: term})
}

// TransferLeadership transfers leadership to the most up-to-date other voter. It never changes the
// configuration.
func (h *Host) TransferLeadership(ctx context.Context) error {
	err := h.await(ctx, func() error { return h.raft.LeadershipTransfer().Error() })
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// TransferLeadershipTo transfers leadership to the given voter.
func (h *Host) TransferLeadershipTo(ctx context.Context, id string) error {
	err := h.await(ctx, func() error {
		return h.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id)).Error()
	})
	if err != nil {
		return fmt.Errorf("transfer leadership to node %s: %w", id, err)
	}
	return nil
}

// LeadershipEvents returns a channel that delivers true when this node gains leadership and false
// when it loses it. A reader that falls behind still receives the last two changes, so that a flap
// is not missed. There must be only one reader.
func (h *Host) LeadershipEvents() <-chan bool { return h.events.out }

// watchLeadership receives and forwards every leadership notification from Raft, and runs the
// membership manager while this node is the leader. It also adjusts Raft's timeouts.
func (h *Host) watchLeadership() {
	defer h.members.lead(false)
	h.goFunc(func() { h.events.run(h.ctx) })
	elected := make(chan raft.Observation, 1)
	observer := raft.NewObserver(elected, false, func(o *raft.Observation) bool {
		leader, _ := o.Data.(raft.LeaderObservation)
		return leader.LeaderID != ""
	})
	h.raft.RegisterObserver(observer)
	defer h.raft.DeregisterObserver(observer)
	leaderlessTerms := 0
	for {
		select {
		case isLeader := <-h.notify:
			h.setHeartbeatTimeout(isLeader)
			h.events.push(isLeader)
			h.members.lead(isLeader)
		case <-h.newTerm:
			leaderlessTerms++
			h.setElectionTimeout(leaderlessTerms)
		case <-elected:
			leaderlessTerms = 0
			h.setElectionTimeout(0)
		case <-h.ctx.Done():
			return
		}
	}
}

// setHeartbeatTimeout sets the heartbeat timeout for a leader or a follower.
func (h *Host) setHeartbeatTimeout(isLeader bool) {
	rc := h.raft.ReloadableConfig()
	rc.HeartbeatTimeout = h.cfg.scaled(tick)
	if isLeader {
		rc.HeartbeatTimeout = h.cfg.scaled(leaderTick)
	}
	rc.ElectionTimeout = rc.HeartbeatTimeout // must not be shorter than the heartbeat timeout
	if err := h.raft.ReloadConfig(rc); err != nil {
		h.cfg.Logger.Warn("failed to change the heartbeat interval", "error", err)
	}
}

// eventQueue keeps the last two leadership changes that its reader has not received.
type eventQueue struct {
	out  chan bool
	wake chan struct{} // capacity 1

	mu      sync.Mutex // guards the fields below
	pending []bool
}

func newEventQueue() *eventQueue {
	return &eventQueue{out: make(chan bool), wake: make(chan struct{}, 1)}
}

func (q *eventQueue) push(v bool) {
	q.mu.Lock()
	q.pending = append(q.pending, v)
	if len(q.pending) > 2 {
		q.pending = q.pending[len(q.pending)-2:]
	}
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *eventQueue) pop() (v, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 {
		return false, false
	}
	v = q.pending[0]
	q.pending = q.pending[1:]
	return v, true
}

func (q *eventQueue) run(ctx context.Context) {
	for {
		v, ok := q.pop()
		if !ok {
			select {
			case <-q.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		select {
		case q.out <- v:
		case <-ctx.Done():
			return
		}
	}
}
