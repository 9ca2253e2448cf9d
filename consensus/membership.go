package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// membership changes the Raft configuration while this node is the leader; nothing else changes it.
// Live nodes become replicas, IDs that the cluster has removed are dropped from the configuration,
// and autopilot uses promoter to decide which replicas vote.
type membership struct {
	h        *Host
	pilot    *autopilot.Autopilot
	promoter *promoter
	cancel   context.CancelFunc
	done     chan struct{} // closed when the last run has ended

	warned map[string]string // the last warning about each node in the current run

	mu        sync.Mutex      // guards responded
	responded map[string]bool // servers that have responded since this node became leader; nil before the first round
}

func newMembership(h *Host) *membership {
	m := &membership{h: h, done: make(chan struct{})}
	close(m.done)
	m.promoter = &promoter{voters: h.cfg.Voters, leaving: h.cfg.Leaving, replaceAfter: h.cfg.ReplaceAfter, now: time.Now, setSoleVoter: h.setSoleVoter}
	m.pilot = autopilot.New(h.raft, &pilotDelegate{h: h},
		autopilot.WithLogger(h.cfg.Logger),
		autopilot.WithPromoter(m.promoter),
		autopilot.WithUpdateInterval(h.cfg.scaled(500*time.Millisecond)),
		autopilot.WithReconcileInterval(h.cfg.scaled(time.Second)))
	return m
}

// lead starts or stops the reconciliation loop when leadership changes. A new run waits for the
// previous one to end. It is called from a single goroutine.
func (m *membership) lead(isLeader bool) {
	if m.cancel != nil {
		m.cancel()
		m.cancel = nil
	}
	if !isLeader {
		return
	}
	ctx, cancel := context.WithCancel(m.h.ctx)
	previous, done := m.done, make(chan struct{})
	m.cancel, m.done = cancel, done
	m.h.goFunc(func() {
		defer close(done)
		<-previous
		m.run(ctx)
	})
}

func (m *membership) run(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	m.responded = nil
	m.mu.Unlock()
	m.warned = map[string]string{}
	m.pilot.Start(ctx)
	defer func() { <-m.pilot.Stop() }()
	ticker := time.NewTicker(m.h.cfg.scaled(tick))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			m.reconcile(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// warn logs why a change for a node failed. It suppresses repeats, because the change is retried on
// every tick.
func (m *membership) warn(ctx context.Context, node, msg string, err error) {
	text := fmt.Sprint(msg, err)
	if ctx.Err() == nil && m.warned[node] != text {
		m.warned[node] = text
		m.h.cfg.Logger.Warn(msg, "node", node, "error", err)
	}
}

// reconcile makes at most one change of each kind and leaves the rest to the next tick.
func (m *membership) reconcile(ctx context.Context) {
	servers := m.h.Servers()
	i := slices.IndexFunc(servers, func(s Server) bool { return m.h.cfg.Removed(s.ID) })
	if i >= 0 {
		m.remove(ctx, servers[i])
		return
	}
	members := m.h.cfg.Members()
	slices.SortFunc(members, func(a, b MemberInfo) int { return strings.Compare(a.ID, b.ID) })
	for _, info := range members {
		known := slices.ContainsFunc(servers, func(s Server) bool { return s.ID == info.ID })
		if known || ctx.Err() != nil {
			continue
		}
		if m.add(ctx, info) {
			return
		}
	}
}

// add adds a node as a replica, after the node has recorded that it belongs to this cluster.
func (m *membership) add(ctx context.Context, info MemberInfo) bool {
	cluster := m.h.ClusterID()
	if cluster == "" || (info.ClusterID != "" && info.ClusterID != cluster) {
		return false
	}
	kind := rpcAdopt
	if m.h.cfg.Removed(info.ID) {
		kind = rpcRemoved
	}
	_, err := m.h.callOnce(info.ID, rpcRequest{Kind: kind, Cluster: cluster})
	if err == nil && kind == rpcAdopt {
		err = m.h.raft.AddNonvoter(raft.ServerID(info.ID), raft.ServerAddress(info.ID), 0, 0).Error()
	}
	if err != nil {
		m.warn(ctx, info.ID, "failed to add a node; retrying", err)
		return false
	}
	delete(m.warned, info.ID)
	return kind == rpcAdopt
}

var errNoHealthyMajority = errors.New("fewer than a majority of the other voters are healthy")

// remove drops a removed ID from the configuration, unless that would leave no healthy majority.
func (m *membership) remove(ctx context.Context, s Server) {
	if s.ID == m.h.id {
		if err := m.h.TransferLeadership(ctx); err != nil {
			m.warn(ctx, s.ID, "a removed leader remains leader until another node can take over", err)
		}
		return
	}
	if health, ok := m.h.Health(); s.Voter && !(ok && health.majorityWithout(s.ID)) {
		m.warn(ctx, s.ID, "a removed voter remains in the configuration", errNoHealthyMajority)
		return
	}
	err := m.h.raft.RemoveServer(raft.ServerID(s.ID), 0, 0).Error()
	if err != nil && !errors.Is(err, raft.ErrLeadershipLost) {
		m.warn(ctx, s.ID, "a removed node remains in the configuration", err)
	}
}
