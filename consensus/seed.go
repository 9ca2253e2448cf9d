package consensus

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Seed initializes a data directory, which must be new, for a node that is the only voter of its
// own cluster and holds the given state, as if it had applied one entry in term 1. The state is a
// snapshot in the format that a Machine writes and restores.
func Seed(path string, state io.WriterTo, logger hclog.Logger) (err error) {
	dir, err := OpenDir(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if dir.HadState() || dir.current().Seen != nil {
		return fmt.Errorf("the data directory %s already contains state", path)
	}
	h := &Host{cfg: Config{Dir: dir, Logger: logger}, id: dir.Identity().NodeID, seen: newProgressTable(dir), halted: make(chan struct{})}
	if err := h.openStores(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.store.Close()) }()
	if err := h.store.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return fmt.Errorf("write to %s: %w", h.store.File(), err)
	}
	_, peers := raft.NewInmemTransport(raft.ServerAddress(h.id)) // only encodes addresses for other versions of raft
	sink, err := h.snaps.Create(1, 1, 1, h.initialConfiguration(), 1, peers)
	if err == nil {
		err = (&fsmSnapshot{frozen: state, owner: &fsm{}}).Persist(sink)
	}
	if err != nil {
		return fmt.Errorf("write the state to %s: %w", filepath.Join(path, "raft"), err)
	}
	cluster := newID()
	return dir.update(func(l *lineage) { l.ClusterID, l.Held = cluster, true })
}
