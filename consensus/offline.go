package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Offline describes the cluster state in the data directory of a stopped node.
type Offline struct {
	ClusterID string `json:"clusterId"`
	NodeID    string `json:"nodeId"`
	// Voters are the IDs of the voters in the log's latest configuration, including this node if it
	// was one.
	Voters []string `json:"voters"`
	// Term and LastIndex identify the last readable entry. It may not have been committed: a lost
	// majority can no longer confirm that.
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"lastIndex"`
	// Damage explains why entries after LastIndex cannot be read. It is empty if the log ends
	// there.
	Damage string `json:"damage,omitempty"`
	// Ahead lists the servers, including this node, that were once ahead of this log.
	Ahead []AheadServer `json:"ahead,omitempty"`

	members int // number of servers in the latest configuration, voting or not

	path    string
	lock    *os.File
	lineage lineage
	logger  hclog.Logger
}

// AheadServer describes a server that held entries that this node does not have.
type AheadServer struct {
	NodeID    string `json:"nodeId"`
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"lastIndex"`
}

// OpenOffline loads into machine the state in the data directory of a stopped node: the latest
// readable snapshot and every readable entry after it, committed or not. It does not modify the
// directory, and keeps it locked until Close.
func OpenOffline(path string, machine Machine, logger hclog.Logger) (*Offline, error) {
	o, err := lockOffline(path, logger)
	if err != nil {
		return nil, err
	}
	if err := o.read(machine); err != nil {
		o.Close()
		return nil, err
	}
	return o, nil
}

// ErrNoState is returned for the data directory of a node that was started but never joined a mesh.
var ErrNoState = errors.New("its node never belonged to a mesh")

func lockOffline(path string, logger hclog.Logger) (*Offline, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("resolve the data directory: %w", err)
	}
	if _, err := os.Stat(filepath.Join(path, "lineage")); isNotExist(err) {
		return nil, fmt.Errorf("%s is not a node's data directory: check --data-dir", path)
	}
	lock, err := lockDir(path)
	if err != nil {
		return nil, err
	}
	o := &Offline{path: path, lock: lock, logger: logger}
	err = logstore.ReadSealed(filepath.Join(path, "lineage"), &o.lineage)
	if err == nil && !o.lineage.Held {
		err = fmt.Errorf("%s contains no state: %w", path, ErrNoState)
	}
	if err != nil {
		o.Close()
		return nil, err
	}
	o.ClusterID, o.NodeID = o.lineage.ClusterID, o.lineage.NodeID
	return o, nil
}

// Healthy reports whether the node can continue on its own: it is the only voter, and its log is
// intact.
func (o *Offline) Healthy() bool {
	return len(o.Voters) == 1 && o.Voters[0] == o.NodeID && o.Damage == "" && len(o.Ahead) == 0
}

// MemberCount returns the number of nodes in the latest configuration in the data directory of a
// stopped node.
func MemberCount(path string) (int, error) {
	o, err := OpenOffline(path, discardMachine{}, hclog.NewNullLogger())
	if err != nil {
		return 0, err
	}
	o.Close()
	return o.members, nil
}

// discardMachine is a Machine for readers that need only the configuration.
type discardMachine struct{ Machine }

func (discardMachine) Apply([]byte) error { return nil }

func (discardMachine) Restore(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// Close unlocks the directory, so that its node can start again.
func (o *Offline) Close() { o.lock.Close() }

func (o *Offline) read(machine Machine) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(filepath.Join(o.path, "raft"), 2, o.logger)
	if err != nil {
		return fmt.Errorf("open the snapshots of %s: %w", o.path, err)
	}
	if err := o.restore(snapshots, machine); err != nil {
		return err
	}
	if err := o.replayFile(filepath.Join(o.path, "raft", "log.db"), machine); err != nil {
		return err
	}
	if o.LastIndex == 0 {
		return fmt.Errorf("%s contains no readable snapshot or log entry: %s", o.path, o.Damage)
	}
	o.findAhead()
	return nil
}

// restore loads the latest readable snapshot.
func (o *Offline) restore(snapshots raft.SnapshotStore, machine Machine) error {
	metas, err := snapshots.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	for _, meta := range metas {
		_, content, err := snapshots.Open(meta.ID)
		if err == nil {
			err = machine.Restore(content)
			content.Close()
		}
		if err != nil {
			o.Damage = fmt.Sprintf("cannot read snapshot %s: %v", meta.ID, err)
			continue
		}
		o.Term, o.LastIndex = meta.Term, meta.Index
		o.setConfiguration(meta.Configuration)
		return nil
	}
	return nil
}

func (o *Offline) setConfiguration(c raft.Configuration) {
	o.Voters, o.members = nil, len(c.Servers)
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			o.Voters = append(o.Voters, string(s.ID))
		}
	}
}

// replayFile applies the entries of a log file that is not in use.
func (o *Offline) replayFile(file string, machine Machine) error {
	log, err := logstore.OpenReadOnly(file)
	if err != nil {
		o.Damage = err.Error()
		return nil
	}
	defer log.Close()
	return o.replay(log, machine)
}

// replay applies the entries after LastIndex, up to the end of the log or the first unreadable
// entry.
func (o *Offline) replay(log raft.LogStore, machine Machine) error {
	last, err := log.LastIndex()
	for i := o.LastIndex + 1; err == nil && i <= last; i++ {
		var entry raft.Log
		if err = log.GetLog(i, &entry); err != nil {
			break
		}
		switch entry.Type {
		case raft.LogCommand:
			if err := machine.Apply(entry.Data); err != nil && !errors.Is(err, ErrRefused) {
				return fmt.Errorf("cannot apply log entry %d: %w", i, err)
			}
		case raft.LogConfiguration:
			o.setConfiguration(raft.DecodeConfiguration(entry.Data))
		}
		o.Term, o.LastIndex = entry.Term, i
	}
	if err != nil {
		o.Damage = err.Error()
	}
	return nil
}

// LoadUnconfirmed loads this node's state into machine, including uncommitted entries, to serve
// reads while there is no leader. The machine must not be the one that Raft applies entries to,
// because the next leader may replace the last entries.
func (h *Host) LoadUnconfirmed(machine Machine) error {
	var o Offline
	if err := o.restore(h.snaps, machine); err != nil {
		return err
	}
	return o.replay(h.store, machine)
}

// findAhead records the servers that this node saw ahead of this log. The node itself is one of
// them if its log has lost entries.
func (o *Offline) findAhead() {
	localEnd := logEnd{LastIndex: o.LastIndex, LastTerm: o.Term}
	for _, id := range slices.Sorted(maps.Keys(o.lineage.Seen)) {
		if s := o.lineage.Seen[id]; s.after(localEnd) {
			o.Ahead = append(o.Ahead, AheadServer{NodeID: id, Term: s.LastTerm, LastIndex: s.LastIndex})
		}
	}
}

// RespondingVoters returns the other voters that currently respond as members of the cluster at
// their last known addresses.
func (o *Offline) RespondingVoters(ctx context.Context, dialer transport.Dialer) []string {
	rpcClient := transport.NewRPCClient(dialer, func(id string) (string, bool) { addr, ok := o.lineage.Peers[id]; return addr, ok })
	defer rpcClient.Stop()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var found []string
	for _, id := range o.Voters {
		if id == o.NodeID {
			continue
		}
		wg.Go(func() {
			if resp, err := callPeer(ctx, rpcClient, id, rpcRequest{Kind: rpcStatus, Cluster: o.ClusterID}); err == nil && resp.Cluster == o.ClusterID {
				mu.Lock()
				defer mu.Unlock()
				found = append(found, id)
			}
		})
	}
	wg.Wait()
	slices.Sort(found)
	return found
}
