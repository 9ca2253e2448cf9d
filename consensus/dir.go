package consensus

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/oklog/ulid/v2"
)

// Identity holds the IDs of this node. A NodeID belongs to one log: a node that has lost its log
// needs a new one. Boot changes on each start.
type Identity struct {
	NodeID    string
	ClusterID string // empty until the node belongs to a cluster
	Boot      string
}

// Dir is the locked data directory of one running node.
//
//	lock             held by the running process
//	lineage          this node's IDs and progress; stays when raft/ is moved aside
//	raft/log.db      log and stable values
//	raft/snapshots/
//	raft.damaged-N/  raft/ of a former ID of this node: see Quarantine
//	raft.replaced-N/ raft/ of a cluster that this node left: see Offline.CreateSuccessor
type Dir struct {
	path string
	lock *os.File
	save func(lineage) error // writes the lineage durably

	writeMu sync.Mutex // serializes updates of the lineage

	mu      sync.Mutex // guards the fields below
	boot    string
	lineage lineage
}

// lineage is the data that a node must keep even if its log is lost (DESIGN.md 6 and 7).
type lineage struct {
	ClusterID string   `json:"clusterId,omitempty"`
	NodeID    string   `json:"nodeId,omitempty"`
	Boot      string   `json:"boot,omitempty"`
	Held      bool     `json:"held,omitempty"`     // the node has, or may have, held cluster state
	Creating  bool     `json:"creating,omitempty"` // ClusterID is about to be bootstrapped by this node
	Removed   bool     `json:"removed,omitempty"`  // the cluster has removed NodeID
	Promise   promise  `json:"promise,omitzero"`   // the only cluster whose creation this node has agreed to
	Abandoned []string `json:"givenUp,omitempty"`  // clusters that this node planned to create but has permanently abandoned
	Leaving   string   `json:"leaving,omitempty"`  // the ID whose log is about to be moved aside
	Replaces  []string `json:"replaces,omitempty"` // predecessor clusters of ClusterID
	Replaced  string   `json:"replaced,omitempty"` // where the next start moves the previous cluster's raft/: see Offline.CreateSuccessor
	Former    []string `json:"former,omitempty"`   // IDs whose log was moved aside as damaged; never reused
	Path      string   `json:"path,omitempty"`     // the path of this directory when it was last used

	Seen  map[string]progress `json:"seen,omitempty"`  // the furthest progress observed for each server, including NodeID
	Peers map[string]string   `json:"peers,omitempty"` // last known addresses of the other servers
}

// promise names a cluster that does not exist yet and the only node that may create it.
type promise struct {
	ClusterID string `json:"clusterId,omitempty"`
	Owner     string `json:"owner,omitempty"`
}

// newID returns a new ID that sorts by creation time.
func newID() string {
	return ulid.MustNew(ulid.Timestamp(time.Now()), rand.Reader).String()
}

// laterID returns an ID that sorts after id.
func laterID(id string) string {
	u, err := ulid.ParseStrict(id)
	if err != nil || u.Time() >= ulid.MaxTime() {
		return id + "1"
	}
	return ulid.MustNew(u.Time()+1, rand.Reader).String()
}

// OpenDir locks a data directory and loads or creates the identity in it.
func OpenDir(path string) (*Dir, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("resolve the data directory %s: %w", path, err)
	}
	if err := os.MkdirAll(abs, 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory %s: %w", abs, err)
	}
	lock, err := lockDir(abs)
	if err != nil {
		return nil, err
	}
	atomicfile.RemoveUnfinished(abs)
	atomicfile.RemoveUnfinished(filepath.Join(abs, "raft"))
	d := &Dir{path: abs, lock: lock, boot: newID()}
	d.save = func(l lineage) error { return logstore.WriteSealed(filepath.Join(abs, "lineage"), l) }
	if err := d.load(); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// lockTimeout is how long startup waits for the lock. A process with a lot of memory that was just
// killed releases it only when the kernel has finished cleaning up.
const lockTimeout = 2 * time.Second

func lockDir(path string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(path, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the lock file of the data directory %s: %w", path, err)
	}
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(lockTimeout / 50) {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || time.Now().After(deadline) {
			break
		}
	}
	if err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("the data directory %s is in use by another process; stop that process or choose another --data-dir", path)
		}
		return nil, fmt.Errorf("lock the data directory %s: %w", path, err)
	}
	return f, nil
}

func (d *Dir) load() error {
	l := &d.lineage
	readErr := logstore.ReadSealed(filepath.Join(d.path, "lineage"), l)
	if l.Replaced != "" {
		if err := installSuccessor(d.path, filepath.Join(d.path, l.Replaced)); err != nil {
			return err
		}
		l.Replaced = "" // otherwise it would be applied to a later, unfinished successor
	}
	raftDir := filepath.Join(d.path, "raft")
	_, err := os.Stat(filepath.Join(raftDir, "log.db"))
	hasLog := !isNotExist(err)
	switch {
	case isNotExist(readErr) && hasLog:
		return &logstore.DamageError{File: filepath.Join(d.path, "lineage"), Reason: "it is missing although a log exists"}
	case isNotExist(readErr):
		if err := d.checkForeign(); err != nil {
			return err
		}
	case readErr != nil:
		return readErr
	}
	if err := d.checkClone(); err != nil {
		return err
	}
	if l.Removed && hasLog {
		return &RemovedError{Cluster: l.ClusterID, ID: l.NodeID, Log: raftDir}
	}
	if err := os.MkdirAll(raftDir, 0o700); err != nil {
		return fmt.Errorf("create %s: %w", raftDir, err)
	}
	l.ensureID(hasLog)
	if d.boot <= l.Boot {
		d.boot = laterID(l.Boot) // the clock went backward, but later boots must still sort higher
	}
	l.Boot, l.Path = d.boot, d.path
	return d.save(*l)
}

// ensureID generates a new node ID if the directory is new or its ID has been retired, either
// because the cluster removed it or because its damaged log was moved aside. Otherwise the ID is
// kept, even without its log, which Open then reports as missing.
func (l *lineage) ensureID(hasLog bool) {
	if quarantined := l.Leaving != "" && !hasLog; quarantined || l.Removed || l.NodeID == "" {
		if quarantined {
			l.Former = append(l.Former, l.Leaving)
		}
		l.NodeID = newID()
	}
	l.Leaving, l.Removed = "", false // a log that is still there will be found damaged again
}

// checkClone refuses a copy of a data directory whose original still exists.
func (d *Dir) checkClone() error {
	if d.lineage.Path == d.path || d.lineage.Path == "" {
		return nil
	}
	var origin lineage
	if err := logstore.ReadSealed(filepath.Join(d.lineage.Path, "lineage"), &origin); err != nil || origin.NodeID != d.lineage.NodeID {
		return nil // moved, not copied
	}
	return fmt.Errorf("the data directory %s is a copy of %s: two nodes with the same ID would lose acknowledged writes; start a new node with an empty --data-dir instead", d.path, d.lineage.Path)
}

// checkForeign refuses a directory that contains files of other programs.
func (d *Dir) checkForeign() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("read the data directory %s: %w", d.path, err)
	}
	for _, e := range entries {
		switch name := e.Name(); {
		case name == "lock", name == "lost+found", name == "raft", strings.HasPrefix(name, "."):
		default:
			return fmt.Errorf("the data directory %s contains %q and does not belong to this program; choose an empty directory with --data-dir", d.path, name)
		}
	}
	return nil
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// Identity returns the current IDs of this node.
func (d *Dir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Identity{NodeID: d.lineage.NodeID, ClusterID: d.lineage.ClusterID, Boot: d.boot}
}

// HadState reports whether this directory has, or may have, held the state of a cluster.
func (d *Dir) HadState() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lineage.Held
}

// FormerIDs returns the previous IDs of this node, which it retired because their log was damaged.
func (d *Dir) FormerIDs() []string { return slices.Clone(d.current().Former) }

// Close releases the lock. It is idempotent.
func (d *Dir) Close() error {
	if d.lock == nil {
		return nil
	}
	err := d.lock.Close()
	d.lock = nil
	return err
}

// update applies change to the lineage and persists the result before it returns. On error nothing
// has changed. Readers do not wait for the disk. change must replace maps rather than modify them.
func (d *Dir) update(change func(*lineage)) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	next := d.current()
	next.Abandoned, next.Former = slices.Clone(next.Abandoned), slices.Clone(next.Former)
	change(&next)
	if err := d.save(next); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lineage = next
	return nil
}

func (d *Dir) current() lineage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lineage
}
