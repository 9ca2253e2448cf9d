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

// Steps at which the process may crash; see quarantine.leave.
const (
	stepProved  = "proved"  // a quorum exists; nothing is written yet
	stepLeaving = "leaving" // the retired ID is persisted
	stepMoved   = "moved"   // raft/ is moved aside
)

// maxDamagedLogs is how many damaged logs are kept. They are only for manual inspection.
const maxDamagedLogs = 3

const (
	quarantineAskTimeout    = 4 * time.Second        // for one answer, which requires the leader to commit an entry
	quarantineRetryInterval = 500 * time.Millisecond // between rounds of questions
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
		return fmt.Errorf("find the data directory %s: %w", cfg.Path, err)
	}
	lock, err := lockDir(path)
	if err != nil {
		return errors.Join(cfg.Damage, err)
	}
	defer lock.Close()
	q := &quarantine{cfg: cfg, path: path, addrs: map[string]string{}}
	if err := q.run(ctx); err != nil {
		return fmt.Errorf("%w; this node did not do so by itself: %w", cfg.Damage, err)
	}
	return nil
}

type quarantine struct {
	cfg  QuarantineConfig
	path string
	was  lineage

	mu    sync.Mutex        // guards addrs
	addrs map[string]string // peer address by node ID
}

func (q *quarantine) run(ctx context.Context) error {
	if err := q.checkLocal(); err != nil {
		return err
	}
	q.cfg.Logger.Error("the data of this node is damaged; asking the other nodes whether they can do without it", "damage", q.cfg.Damage.File, "reason", q.cfg.Damage.Reason, "id", q.was.NodeID)
	if err := q.prove(ctx); err != nil {
		return err
	}
	return q.leave()
}

// checkLocal runs the checks that need no other node.
func (q *quarantine) checkLocal() error {
	inside, err := filepath.Rel(filepath.Join(q.path, "raft"), q.cfg.Damage.File)
	if err != nil || inside == ".." || strings.HasPrefix(inside, ".."+string(filepath.Separator)) {
		return errors.New("what is damaged lies outside the directory raft, and nobody else has it")
	}
	if err := logstore.ReadSealed(filepath.Join(q.path, "lineage"), &q.was); err != nil {
		return fmt.Errorf("which node this is cannot be read: %w", err)
	}
	switch l := q.was; {
	case !l.Held || l.ClusterID == "" || l.NodeID == "":
		return errors.New("it belongs to no cluster that could give it its state again")
	case l.Removed:
		return fmt.Errorf("the cluster has removed the node %s", l.NodeID)
	}
	maps.Copy(q.addrs, q.was.Peers)
	if len(q.addrs) == 0 {
		return errors.New("it knows no other node of its cluster")
	}
	return nil
}

// prove queries the peers until a leader confirms that the cluster holds everything without this
// node.
func (q *quarantine) prove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, q.cfg.Timeout)
	defer cancel()
	dialer, err := q.cfg.Secrets.Dialer(q.cfg.Network)
	if err != nil {
		return err
	}
	a := transport.NewAsker(dialer, q.lookup)
	defer a.Stop()
	lastReason := ""
	for {
		why := q.round(ctx, a)
		if why == "" {
			return nil
		}
		if why != lastReason && ctx.Err() == nil {
			lastReason = why
			q.cfg.Logger.Warn("a healthy quorum without this node is not proved yet", "reason", why)
		}
		select {
		case <-time.After(quarantineRetryInterval):
		case <-ctx.Done():
			return fmt.Errorf("a healthy quorum without it was not found within %s: %s", q.cfg.Timeout, lastReason)
		}
	}
}

func (q *quarantine) lookup(id string) (string, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	addr, ok := q.addrs[id]
	return addr, ok
}

// round queries every known node and collects further peer addresses from the answers. It returns
// "" if the proof succeeded.
func (q *quarantine) round(ctx context.Context, a *transport.Asker) (why string) {
	ctx, cancel := context.WithTimeout(ctx, quarantineAskTimeout)
	defer cancel()
	q.mu.Lock()
	known := slices.Collect(maps.Keys(q.addrs))
	q.mu.Unlock()
	var wg sync.WaitGroup
	proved, answered, refusal := false, 0, ""
	for _, id := range known {
		wg.Go(func() {
			ans, err := ask(ctx, a, id, question{Kind: askWithout, Cluster: q.was.ClusterID, Without: q.was.NodeID})
			if ans.Cluster != q.was.ClusterID {
				return
			}
			q.mu.Lock()
			defer q.mu.Unlock()
			answered++
			proved = proved || err == nil && ans.Yes
			if err != nil {
				refusal = err.Error()
			}
			for id, addr := range ans.Peers {
				if id != q.was.NodeID {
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
	return fmt.Sprintf("%d other nodes of the cluster answer, and none of them leads", answered)
}

// leave moves raft/ aside. After a crash before the rename, the next start finds the damage and
// asks again. After a crash following the rename, it finds no log and generates a new ID
// (Dir.load); the retired ID is recorded in the lineage.
func (q *quarantine) leave() error {
	if err := q.cfg.step(stepProved); err != nil {
		return err
	}
	next := q.was
	next.Leaving = q.was.NodeID
	if err := logstore.WriteSealed(filepath.Join(q.path, "lineage"), next); err != nil {
		return err
	}
	if err := q.cfg.step(stepLeaving); err != nil {
		return err
	}
	kept, err := damagedLogs(q.path)
	if err != nil {
		return err
	}
	n := 1
	if len(kept) > 0 {
		n = kept[len(kept)-1] + 1
	}
	to := damagedPath(q.path, n)
	if err := os.Rename(filepath.Join(q.path, "raft"), to); err != nil {
		return fmt.Errorf("move the damaged log aside: %w", err)
	}
	if err := atomicfile.SyncDir(q.path); err != nil {
		return fmt.Errorf("move the damaged log aside: %w", err)
	}
	q.cfg.Logger.Warn("the damaged log was moved aside: this node comes back as a new replica and fetches the state from the others; its blobs and logs stay",
		"moved", to, "left-id", q.was.NodeID)
	for len(kept) >= maxDamagedLogs {
		if err := os.RemoveAll(damagedPath(q.path, kept[0])); err != nil {
			q.cfg.Logger.Warn("an old damaged log cannot be removed", "error", err)
		}
		kept = kept[1:]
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
		return nil, fmt.Errorf("look for damaged logs: %w", err)
	}
	for _, e := range entries {
		if n, err := strconv.Atoi(strings.TrimPrefix(e.Name(), damagedPrefix)); err == nil && strings.HasPrefix(e.Name(), damagedPrefix) && n > 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
