package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/hashicorp/go-hclog"
)

// QuarantineConfig configures Quarantine. Fields without a default are required.
type QuarantineConfig struct {
	Path    string // the data directory, which must not be in use
	Damage  *logstore.DamageError
	Network transport.Network
	Secrets transport.Secrets // the mesh's secrets
	Logger  hclog.Logger
	Timeout time.Duration // how long to wait for a healthy quorum; default 30 s

	step func(name string) error // for tests: an error simulates a crash at the step
}

// Steps at which the process may crash; see quarantine.moveAside.
const (
	stepProved  = "proved"  // a quorum exists; nothing is written yet
	stepLeaving = "leaving" // the retired ID is persisted
	stepMoved   = "moved"   // raft/ is moved aside
)

// maxDamagedLogs is how many damaged logs are kept. They are only for manual inspection.
const maxDamagedLogs = 3

const (
	quarantineRPCTimeout    = 4 * time.Second        // for one response, which requires the leader to commit an entry
	quarantineRetryInterval = 500 * time.Millisecond // between rounds of requests
)

// Quarantine moves aside the raft/ of a damaged data directory, so that on the next start the node
// gets a new ID and joins its cluster as a replica (DESIGN.md 11). It does so only if the other
// nodes prove that a healthy quorum exists without this node. Otherwise it changes nothing and
// returns an error that gives the reason and wraps the DamageError. After success, or a crash at
// any point, the node can be started as usual.
func Quarantine(ctx context.Context, cfg QuarantineConfig) error {
	setDefault(&cfg.Timeout, 30*time.Second)
	setDefault(&cfg.Logger, hclog.NewNullLogger())
	if cfg.step == nil {
		cfg.step = func(string) error { return nil }
	}
	path, err := filepath.Abs(cfg.Path)
	if err != nil {
		return fmt.Errorf("resolve the data directory %s: %w", cfg.Path, err)
	}
	lock, err := lockDir(path)
	if err != nil {
		return errors.Join(cfg.Damage, err)
	}
	defer lock.Close()
	q := &quarantine{cfg: cfg, path: path, addrs: map[string]string{}}
	if err := q.run(ctx); err != nil {
		return fmt.Errorf("%w; this node could not do so automatically: %w", cfg.Damage, err)
	}
	return nil
}

type quarantine struct {
	cfg     QuarantineConfig
	path    string
	lineage lineage

	mu    sync.Mutex        // guards addrs
	addrs map[string]string // peer address by node ID
}

func (q *quarantine) run(ctx context.Context) error {
	if err := q.checkLocal(); err != nil {
		return err
	}
	q.cfg.Logger.Error("this node's data is damaged; checking whether the other nodes can continue without it", "damage", q.cfg.Damage.File, "reason", q.cfg.Damage.Reason, "id", q.lineage.NodeID)
	if err := q.prove(ctx); err != nil {
		return err
	}
	return q.moveAside()
}

// checkLocal runs the checks that need no other node.
func (q *quarantine) checkLocal() error {
	relPath, err := filepath.Rel(filepath.Join(q.path, "raft"), q.cfg.Damage.File)
	if err != nil || relPath == ".." || strings.HasPrefix(relPath, ".."+string(filepath.Separator)) {
		return errors.New("the damaged file is outside the raft directory, and no other node has a copy")
	}
	if err := logstore.ReadSealed(filepath.Join(q.path, "lineage"), &q.lineage); err != nil {
		return fmt.Errorf("cannot read this node's identity: %w", err)
	}
	switch l := q.lineage; {
	case !l.Held || l.ClusterID == "" || l.NodeID == "":
		return errors.New("it belongs to no cluster that could restore its state")
	case l.Removed:
		return fmt.Errorf("the cluster has removed node %s", l.NodeID)
	}
	maps.Copy(q.addrs, q.lineage.Peers)
	if len(q.addrs) == 0 {
		return errors.New("it has no address for any other node in its cluster")
	}
	return nil
}

// prove queries the peers until a leader confirms that the cluster holds every committed entry
// without this node.
func (q *quarantine) prove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, q.cfg.Timeout)
	defer cancel()
	dialer, err := q.cfg.Secrets.Dialer(q.cfg.Network)
	if err != nil {
		return err
	}
	rpcClient := transport.NewRPCClient(dialer, q.lookup)
	defer rpcClient.Stop()
	lastReason := ""
	for {
		reason := q.round(ctx, rpcClient)
		if reason == "" {
			return nil
		}
		if reason != lastReason && ctx.Err() == nil {
			lastReason = reason
			q.cfg.Logger.Warn("a healthy quorum without this node has not been confirmed yet", "reason", reason)
		}
		select {
		case <-time.After(quarantineRetryInterval):
		case <-ctx.Done():
			return fmt.Errorf("no healthy quorum without this node was found within %s: %s", q.cfg.Timeout, lastReason)
		}
	}
}

func (q *quarantine) lookup(id string) (string, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	addr, ok := q.addrs[id]
	return addr, ok
}

// round queries every known node and collects further peer addresses from the responses. It returns
// "" if the proof succeeded.
func (q *quarantine) round(ctx context.Context, rpcClient *transport.RPCClient) (reason string) {
	ctx, cancel := context.WithTimeout(ctx, quarantineRPCTimeout)
	defer cancel()
	q.mu.Lock()
	known := slices.Collect(maps.Keys(q.addrs))
	q.mu.Unlock()
	var wg sync.WaitGroup
	proved, responded, refusal := false, 0, ""
	for _, id := range known {
		wg.Go(func() {
			resp, err := callPeer(ctx, rpcClient, id, rpcRequest{Kind: rpcQuorumWithout, Cluster: q.lineage.ClusterID, Exclude: q.lineage.NodeID})
			if resp.Cluster != q.lineage.ClusterID {
				return
			}
			q.mu.Lock()
			defer q.mu.Unlock()
			responded++
			proved = proved || err == nil && resp.OK
			if err != nil {
				refusal = err.Error()
			}
			for id, addr := range resp.Peers {
				if id != q.lineage.NodeID {
					q.addrs[id] = addr
				}
			}
		})
	}
	wg.Wait()
	switch {
	case proved:
		return ""
	case refusal != "":
		return refusal
	}
	return fmt.Sprintf("%d other nodes in the cluster responded, but none of them is the leader", responded)
}

// moveAside moves raft/ aside. After a crash before the rename, the next start finds the damage and
// requests the proof again. After a crash following the rename, it finds no log and generates a new
// ID (Dir.load); the retired ID is recorded in the lineage.
func (q *quarantine) moveAside() error {
	if err := q.cfg.step(stepProved); err != nil {
		return err
	}
	next := q.lineage
	next.Leaving = q.lineage.NodeID
	if err := logstore.WriteSealed(filepath.Join(q.path, "lineage"), next); err != nil {
		return err
	}
	if err := q.cfg.step(stepLeaving); err != nil {
		return err
	}
	existing, err := damagedLogs(q.path)
	if err != nil {
		return err
	}
	n := 1
	if len(existing) > 0 {
		n = existing[len(existing)-1] + 1
	}
	dest := damagedPath(q.path, n)
	if err := os.Rename(filepath.Join(q.path, "raft"), dest); err != nil {
		return fmt.Errorf("move the damaged log aside: %w", err)
	}
	if err := atomicfile.SyncDir(q.path); err != nil {
		return fmt.Errorf("move the damaged log aside: %w", err)
	}
	q.cfg.Logger.Warn("moved the damaged log aside: this node will rejoin as a new replica and fetch the state from the other nodes; its blobs and logs are kept",
		"moved", dest, "retired-id", q.lineage.NodeID)
	for len(existing) >= maxDamagedLogs {
		if err := os.RemoveAll(damagedPath(q.path, existing[0])); err != nil {
			q.cfg.Logger.Warn("failed to remove an old damaged log", "error", err)
		}
		existing = existing[1:]
	}
	return q.cfg.step(stepMoved)
}

const damagedPrefix = "raft.damaged-"

func damagedPath(dir string, n int) string {
	return filepath.Join(dir, damagedPrefix+strconv.Itoa(n))
}

// damagedLogs returns the numbers of the retained damaged logs, oldest first.
func damagedLogs(dir string) (numbers []int, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list damaged logs: %w", err)
	}
	for _, e := range entries {
		if n, err := strconv.Atoi(strings.TrimPrefix(e.Name(), damagedPrefix)); err == nil && strings.HasPrefix(e.Name(), damagedPrefix) && n > 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
