// Package gossip discovers the members of the mesh, and tracks which of them respond and what code
// they offer.
package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
)

// Config configures a Gossip. NodeID and Logger are required.
type Config struct {
	NodeID  string // memberlist's node name, which alone identifies the node
	Name    string // display name
	Boot    string // changes each time the process starts
	Version string
	Schema  int // the highest schema number that the program supports
	// MinSchema is the lowest schema number that other members must support.
	MinSchema int
	// MemoryLimit is the memory that the process may use, in bytes, or 0 if unknown.
	MemoryLimit int64
	Label       string // isolates different meshes; the same on all nodes

	BindAddr string // IP address
	BindPort int    // 0: any free port
	// AdvertiseAddr is the address or name at which others reach this node's three ports; if empty,
	// the bound address. If AdvertisePort is 0, the bound port is used.
	AdvertiseAddr      string
	AdvertisePort      int
	PeerPort, HTTPPort int

	Join            []string // host:port, resolved at every dial, retried forever
	Known           []string // gossip addresses from an earlier start; hints, probed like lost members
	BootstrapExpect int
	HasState        bool
	ClusterID       string
	SecretKeys      [][]byte // 32 bytes each; the first encrypts, all decrypt; none = no encryption

	Logger hclog.Logger
	// Fetch downloads a manifest's content from the member that announced it. If it is nil,
	// manifests are exchanged only by push/pull.
	Fetch func(ctx context.Context, from Member, hash string) ([]byte, error)
	// OnConflict is called when two live nodes use the same ID; see ConflictError.
	OnConflict func(error)
	// OnRefused is called when this node cannot join any other node because its secret differs from
	// the mesh's.
	OnRefused func(error)
	// OnJoining receives each connection that starts with TLS, which comes from a machine that
	// lacks the secret and is requesting to join. It may run for a long time, and must close the
	// connection.
	OnJoining func(net.Conn)
	Transport memberlist.Transport // nil: UDP and TCP on BindAddr
}

// Gossip is one node's participation in the membership protocol. Its read methods may be called at
// any time. Before Start, there are no members.
type Gossip struct {
	cfg       Config
	log       hclog.Logger
	memberLog *memberLog
	queue     *memberlist.TransmitLimitedQueue
	hintC     chan []byte
	hintSeq   atomic.Uint64
	conflictC chan *ConflictError
	fetchC    chan struct{} // a manifest may be missing
	metaC     chan struct{} // this node's metadata should be announced
	syncC     chan struct{} // a state sync with some member is needed
	lookup    func(ctx context.Context, host string) ([]string, error)
	keyring   *memberlist.Keyring

	lifecycleMu sync.Mutex // serializes Start, Leave and Stop
	ml          *memberlist.Memberlist
	cancel      context.CancelFunc
	stopped     bool
	wg          sync.WaitGroup

	mu       sync.Mutex // guards the fields below; held briefly, never while calling memberlist
	meta     meta
	own      manifest
	rows     map[string]*row
	fetching map[string]bool
	// noNodeSince maps each Join address that has no node to the time when that was first observed.
	noNodeSince map[string]time.Time
	subs        map[int]chan struct{}
	nextSub     int
}

// New validates the configuration and returns a Gossip.
func New(cfg Config) (*Gossip, error) {
	if cfg.NodeID == "" {
		return nil, errors.New("gossip requires a node ID")
	}
	if cfg.Logger == nil {
		return nil, errors.New("gossip requires a logger")
	}
	if err := validateField("id", cfg.NodeID, maxID); err != nil {
		return nil, err
	}
	for _, p := range []int{cfg.BindPort, cfg.AdvertisePort, cfg.PeerPort, cfg.HTTPPort, cfg.BootstrapExpect, cfg.Schema} {
		if p < 0 || p > 65535 {
			return nil, fmt.Errorf("gossip cannot use %d as a port, node count or schema number: use a value from 0 to 65535", p)
		}
	}
	g := &Gossip{
		cfg: cfg, log: cfg.Logger.Named("gossip"),
		hintC: make(chan []byte, 64), conflictC: make(chan *ConflictError, 64),
		fetchC: make(chan struct{}, 1), metaC: make(chan struct{}, 1), syncC: make(chan struct{}, 1),
		lookup: net.DefaultResolver.LookupHost,
		rows:   map[string]*row{}, fetching: map[string]bool{}, noNodeSince: map[string]time.Time{}, subs: map[int]chan struct{}{},
	}
	var err error
	if g.keyring, err = memberlist.NewKeyring(cfg.SecretKeys, primaryKey(cfg.SecretKeys)); err != nil {
		return nil, fmt.Errorf("gossip cannot use the mesh secret: %w", err)
	}
	g.memberLog = newMemberLog(g.log)
	g.hintSeq.Store(uint64(time.Now().UnixNano()))
	g.meta = meta{
		Name: cfg.Name, Boot: cfg.Boot, Version: cfg.Version,
		PeerPort: uint16(cfg.PeerPort), HTTPPort: uint16(cfg.HTTPPort),
		ClusterID: cfg.ClusterID, HasState: cfg.HasState, Expect: uint16(cfg.BootstrapExpect),
		Schema: uint16(cfg.Schema), MemoryMiB: uint32(min(cfg.MemoryLimit>>20, math.MaxUint32)),
	}
	if net.ParseIP(cfg.AdvertiseAddr) == nil {
		g.meta.Host = cfg.AdvertiseAddr
	}
	if err := g.meta.check(); err != nil {
		return nil, err
	}
	g.queue = &memberlist.TransmitLimitedQueue{RetransmitMult: 4, NumNodes: func() int { return max(1, len(g.Alive())) }}
	return g, nil
}

func primaryKey(keys [][]byte) []byte {
	if len(keys) == 0 {
		return nil
	}
	return keys[0]
}

// UseKeys replaces the encryption keys. The first one encrypts. The Gossip must have been created
// with at least one key.
func (g *Gossip) UseKeys(keys [][]byte) error {
	for _, key := range keys {
		if err := g.keyring.AddKey(key); err != nil {
			return err
		}
	}
	if err := g.keyring.UseKey(keys[0]); err != nil {
		return err
	}
	for _, old := range slices.Clone(g.keyring.GetKeys()) {
		if slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, old) }) {
			continue
		}
		if err := g.keyring.RemoveKey(old); err != nil {
			return err
		}
	}
	return nil
}

// Start listens and starts discovering other nodes. ctx bounds only the startup.
func (g *Gossip) Start(ctx context.Context) error {
	g.lifecycleMu.Lock()
	defer g.lifecycleMu.Unlock()
	if g.stopped || g.ml != nil {
		return errors.New("gossip has already been started: create a new instance")
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	mc, err := g.memberlistConfig(ctx, runCtx)
	if err != nil {
		cancel()
		return err
	}
	ml, err := memberlist.Create(mc)
	if err != nil {
		cancel()
		return errors.Join(fmt.Errorf("cannot start gossip at %s: %w", hostPort(g.cfg.BindAddr, uint16(mc.BindPort)), err), mc.Transport.Shutdown())
	}
	g.ml, g.cancel = ml, cancel
	g.wg.Add(4)
	go g.runLoop(runCtx)
	go g.metaLoop(runCtx)
	go g.fetchLoop(runCtx)
	go g.joinLoop(runCtx)
	return nil
}

// Leave announces that this node is leaving, and waits up to timeout for another node to receive
// that. It does nothing else, so call Stop afterwards.
func (g *Gossip) Leave(timeout time.Duration) {
	g.lifecycleMu.Lock()
	defer g.lifecycleMu.Unlock()
	if g.ml == nil || g.stopped {
		return
	}
	if err := g.ml.Leave(timeout); err != nil {
		g.log.Debug("no other node has confirmed yet that this node is leaving", "error", err)
	}
}

// Stop stops gossip without notifying other nodes, and waits for it to finish. It may be called
// more than once.
func (g *Gossip) Stop() {
	g.lifecycleMu.Lock()
	defer g.lifecycleMu.Unlock()
	if g.stopped {
		return
	}
	g.stopped = true
	if g.ml == nil {
		return
	}
	g.cancel()
	if err := g.ml.Shutdown(); err != nil {
		g.log.Warn("gossip did not stop cleanly", "error", err)
	}
	g.wg.Wait()
}

// runLoop owns the conflicts and handles the work that must not block memberlist's loops.
func (g *Gossip) runLoop(ctx context.Context) {
	defer g.wg.Done()
	tick := time.NewTicker(reassertInterval)
	defer tick.Stop()
	hints := map[string]uint64{} // the last sequence number from each member
	c := conflicts{seen: map[string]*observation{}, reassertUntil: time.Now().Add(reassertDuration)}
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-g.hintC:
			g.recoverCall("a hint", func() { g.handleHint(b, hints) })
		case e := <-g.conflictC:
			tick.Reset(reassertInterval)
			if err := c.record(e, time.Now()); err != nil {
				g.log.Error("two live nodes use the same ID", "node", e.ID, "error", err)
				if g.cfg.OnConflict != nil {
					g.cfg.OnConflict(err)
				}
			}
		case <-tick.C:
			g.prune()
			g.memberLog.rollWindow(time.Now())
			if c.due(time.Now()) {
				kick(g.metaC)
				kick(g.syncC)
			} else {
				tick.Reset(pruneInterval)
			}
		}
	}
}

func (g *Gossip) currentMeta() meta {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.meta
}

// SetMeta announces the node's cluster ID and whether it has state. It may be called before Start.
func (g *Gossip) SetMeta(clusterID string, hasState bool) error {
	if err := validateField("cluster ID", clusterID, maxCluster); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.meta.ClusterID != clusterID || g.meta.HasState != hasState {
		g.meta.ClusterID, g.meta.HasState = clusterID, hasState
		kick(g.metaC)
	}
	return nil
}

// metaLoop re-announces the node's metadata. It is a separate loop because UpdateNode waits for a
// transmission.
func (g *Gossip) metaLoop(ctx context.Context) {
	defer g.wg.Done()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.syncC:
			g.sync(ctx)
			continue
		case <-g.metaC:
		}
		if err := g.ml.UpdateNode(500 * time.Millisecond); err != nil {
			g.log.Debug("no other node has confirmed the new metadata yet", "error", err)
		}
	}
}

// BoundPort returns the gossip port in use, or 0 before Start.
func (g *Gossip) BoundPort() int {
	m, ok := g.Lookup(g.cfg.NodeID)
	if !ok {
		return 0
	}
	_, port, err := net.SplitHostPort(m.GossipAddr)
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return 0
	}
	return n
}
