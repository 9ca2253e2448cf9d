package consensus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/hashicorp/raft"
)

// Host runs Raft on this node.
type Host struct {
	cfg             Config
	id              string
	store           *logstore.Store
	snaps           raft.SnapshotStore
	stream          *transport.StreamLayer
	rpcClient       *transport.RPCClient
	rpcServer       *transport.RPCServer // set by Start
	confirmer       *confirmer
	events          *eventQueue
	members         *membership
	fsm             *fsm
	seen            *progressTable
	initialProgress progress // the progress of the log when it was opened
	notify          chan bool
	newTerm         chan struct{} // see termNotifier
	soleVoter       atomic.Bool   // see IsSoleVoter
	leaderContext   leaderContext // see LeaderContext

	raft   *raft.Raft // set by Start
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	createMu  sync.Mutex  // held while deciding which cluster this node belongs to
	verifying atomic.Bool // see verifyAsync

	diverged        atomic.Bool // see watchDigests
	successorLogged atomic.Bool // see checkSuccessor
	haltOnce        sync.Once
	halted          chan struct{} // closed when the node must not continue
	cause           error         // read only after halted is closed

	mu        sync.RWMutex // guards the fields below
	state     hostState
	proposals sync.WaitGroup // proposals that Raft has not yet responded to
	stopped   chan struct{}
}

type hostState int

const (
	hostOpen hostState = iota
	hostRunning
	hostStopping
)

// Open opens the log and verifies that it belongs to the directory's node. Nothing runs until
// Start. The caller must call Stop on the returned host.
func Open(cfg Config) (*Host, error) {
	if err := cfg.validateAndSetDefaults(); err != nil {
		return nil, err
	}
	id := cfg.Dir.Identity().NodeID
	h := &Host{cfg: cfg, id: id, notify: make(chan bool), newTerm: make(chan struct{}, 1), halted: make(chan struct{}), stopped: make(chan struct{})}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.seen = newProgressTable(cfg.Dir)
	if err := h.openStores(); err != nil {
		h.cancel()
		return nil, err
	}
	cfg.Mux.SetRemovedFunc(cfg.Removed)
	h.stream = cfg.Mux.Raft(cfg.Network, h.ClusterID, cfg.Lookup, h.isKnownPeer)
	h.rpcClient = transport.NewRPCClient(cfg.Mux.Dialer(cfg.Network), cfg.Lookup)
	h.confirmer = &confirmer{
		self: id, leadingTerm: h.leadingTerm, voters: h.voterIDs, query: h.queryTerm,
		timeout: cfg.scaled(2 * tick), wake: make(chan struct{}, 1),
	}
	h.events = newEventQueue()
	h.fsm = &fsm{machine: cfg.Machine, halt: h.halt}
	return h, nil
}

func (h *Host) openStores() error {
	path := h.cfg.Dir.Path()
	var err error
	if h.cfg.Store != nil {
		h.store = logstore.New(h.cfg.Store, h.halt)
	} else if h.store, err = h.openLog(filepath.Join(path, "raft", "log.db")); err != nil {
		return err
	}
	if h.snaps = h.cfg.Snapshots; h.snaps == nil {
		h.snaps, err = raft.NewFileSnapshotStoreWithLogger(filepath.Join(path, "raft"), 2, h.cfg.Logger.Named("snapshot"))
	}
	if err == nil {
		err = h.claimLog()
	}
	if err != nil {
		return errors.Join(err, h.store.Close())
	}
	return nil
}

// openLog opens the log in file, creating it if this node has never had one.
func (h *Host) openLog(file string) (*logstore.Store, error) {
	if h.cfg.VolatileLog {
		return logstore.New(raft.NewInmemStore(), h.halt), nil
	}
	if _, err := os.Stat(file); isNotExist(err) && h.seen.get(h.id) == (progress{}) {
		if err := logstore.Create(file); err != nil {
			return nil, err
		}
	}
	return logstore.Open(file, h.halt)
}

// Start starts Raft. On error nothing is running, but the host must still be stopped.
func (h *Host) Start() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state != hostOpen {
		return fmt.Errorf("start the consensus host: %w", ErrStopped)
	}
	if err := h.resumeCreation(); err != nil {
		return err
	}
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: h.stream, MaxPool: 3, Timeout: h.cfg.scaled(5 * time.Second), Logger: newRaftLogger(h.cfg.Logger.Named("transport")),
		MsgpackUseNewTimeFormat: true,
		// Send one message at a time to each follower, avoiding the pipeline of raft 1.7.3. Once
		// its response reader has exited (a newer term, a lost connection), its sender may wait
		// forever for buffer space that only the reader frees, which blocks replication to that
		// follower and Shutdown. Entries are proposed sequentially anyway.
		MaxRPCsInFlight: 1,
	})
	term, _ := h.store.GetUint64([]byte("CurrentTerm")) // Raft will get the same error
	notifier := newCommitNotifier(newTermGuard(h.ctx, trans, term))
	h.fsm.committed = notifier.committed
	r, err := h.newRaft(notifier)
	if err != nil {
		trans.Close()
		return err
	}
	h.raft = r
	if err := h.leadIfSoleVoter(); err != nil {
		h.raft = nil
		r.Shutdown().Error()
		return err
	}
	h.store.Run()
	h.state = hostRunning
	h.members = newMembership(h)
	h.rpcServer = h.cfg.Mux.ServeRPC(h.serveRPC)
	h.confirmer.start(h.ctx)
	h.goFunc(h.watchLeadership)
	h.goFunc(h.watchLeader)
	h.goFunc(h.becomeActive)
	h.goFunc(h.watchProgress)
	h.goFunc(h.watchDigests)
	h.goFunc(h.takeSnapshots)
	if h.cfg.BootstrapExpect > 1 && !h.cfg.Dir.HadState() {
		h.goFunc(h.runBootstrap)
	}
	return nil
}

func (h *Host) goFunc(f func()) {
	h.wg.Add(1)
	go func() {
		defer h.wg.Done()
		f()
	}()
}

// newRaft creates the Raft instance, converting Raft's panics on unreadable data into the errors
// that caused them.
func (h *Host) newRaft(trans raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			cause, ok := p.(error)
			if !ok {
				cause = fmt.Errorf("%v", p)
			}
			err = h.startError(cause)
		}
	}()
	cache, err := raft.NewLogCache(512, h.store)
	if err != nil {
		return nil, fmt.Errorf("create the log cache: %w", err)
	}
	r, err = raft.NewRaft(h.cfg.raft(h.notify), h.fsm, cache, termNotifier{h.store, h.newTerm}, h.snaps, trans)
	if err != nil {
		return nil, h.startError(err)
	}
	if err := h.haltCause(); err != nil { // Raft fell back to an older snapshot because this version cannot read a newer one
		r.Shutdown().Error()
		return nil, err
	}
	return r, nil
}

func (h *Host) startError(err error) error {
	// Raft flattens causes into strings.
	damaged := h.store.Damage()
	var tooOldErr *state.TooOldError
	switch {
	case damaged != nil:
		return damaged
	case errors.As(h.haltCause(), &tooOldErr):
		return tooOldErr
	case errors.Is(err, raft.ErrLogNotFound):
		return &logstore.DamageError{File: h.store.File(), Reason: "entries are missing between the newest readable snapshot and the end of the log", Err: err}
	case err.Error() == "failed to load any existing snapshots":
		return &logstore.DamageError{File: filepath.Join(h.cfg.Dir.Path(), "raft", "snapshots"), Reason: "it contains no readable snapshot"}
	}
	return fmt.Errorf("start Raft on the log %s: %w", h.store.File(), err)
}

// Stop shuts the host down and waits for it. It does not change the cluster configuration and is
// idempotent.
func (h *Host) Stop() {
	h.mu.Lock()
	previous := h.state
	h.state = hostStopping
	h.mu.Unlock()
	if previous == hostStopping {
		<-h.stopped
		return
	}
	defer close(h.stopped)
	h.cancel()
	h.store.Stop()
	if previous == hostRunning {
		h.awaitRaft(h.proposals.Wait)
		h.awaitRaft(h.takeFinalSnapshot)
		h.raft.Shutdown().Error()
		h.rpcServer.Stop()
		h.confirmer.wg.Wait()
	}
	h.stream.Close()
	h.rpcClient.Stop()
	h.awaitRaft(h.wg.Wait)
	if previous == hostRunning && !h.stream.Passive() {
		if err := h.seen.record(map[string]progress{h.id: h.progress()}, true); err != nil {
			h.cfg.Logger.Warn("failed to persist the last log position", "error", err)
		}
	}
	if err := h.store.Close(); err != nil {
		h.cfg.Logger.Warn("the log was not closed cleanly", "error", err)
	}
}

// awaitRaft gives Raft time to respond to pending operations, because it responds to none after
// shutdown. A leader that has lost its quorum steps down within its lease. A node that has halted
// or is waiting for disk space never responds.
func (h *Host) awaitRaft(wait func()) {
	done := make(chan struct{})
	go func() {
		wait()
		close(done)
	}()
	select {
	case <-done:
		return
	case <-h.halted:
	case <-time.After(h.cfg.scaled(9 * tick)):
	}
	select {
	case <-done:
	case <-time.After(h.cfg.scaled(tick)):
	}
}

// haltCause returns the error that halted the node, or nil if it has not halted.
func (h *Host) haltCause() error {
	select {
	case <-h.halted:
		return h.cause
	default:
		return nil
	}
}

// halt stops this node from continuing and calls Config.Fatal once.
func (h *Host) halt(err error) {
	h.haltOnce.Do(func() {
		h.cause = err
		close(h.halted)
		go h.cfg.Fatal(err)
	})
}

// isKnownPeer reports whether a node may send Raft RPCs to this one. Gossip members count too,
// because all servers in this node's configuration may have been replaced while it was down.
func (h *Host) isKnownPeer(id string) bool {
	localCluster := h.ClusterID()
	return slices.ContainsFunc(h.Servers(), func(s Server) bool { return s.ID == id }) ||
		slices.ContainsFunc(h.cfg.Members(), func(m MemberInfo) bool { return m.ID == id && (m.ClusterID == "" || m.ClusterID == localCluster) })
}
