package recovery

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/backup"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/blob/maintenance"
	"github.com/hashicorp/go-hclog"
)

// Offline is the data of a stopped node. It locks the data directory until Close.
type Offline struct {
	*consensus.Offline
	// Contents summarizes the state.
	Contents backup.Info `json:"contents"`
	// LastEntryAt is when the last entry was decided, in Unix milliseconds.
	LastEntryAt int64 `json:"lastEntryAt"`
	// Blobs is the number of values, files and archived runs that the state references. Missing is
	// how many of them have no copy in this directory.
	Blobs   int `json:"blobs"`
	Missing int `json:"missing"`
	// OnceGaps describes the keys of once= that a successor may lack.
	OnceGaps []apitype.OnceGap `json:"onceGaps"`

	dir    string
	tables *state.Store
	blobs  *blob.Local
	keys   []string // keys of the locally stored blobs
}

// Open reads the data directory of a stopped node.
func Open(ctx context.Context, dir string) (*Offline, error) {
	o := &Offline{dir: dir, tables: state.New()}
	var err error
	if o.Offline, err = consensus.OpenOffline(dir, consensus.StoreMachine(o.tables), hclog.NewNullLogger()); err != nil {
		return nil, err
	}
	if o.blobs, err = blob.Open(dir, nil); err == nil {
		err = o.findBlobs(ctx)
	}
	if err != nil {
		o.Close()
		return nil, err
	}
	o.Contents, o.LastEntryAt = newBackupInfo(o.tables.View()), o.tables.View().Time()
	o.OnceGaps = successorGaps(o.tables.View())
	return o, nil
}

// Close unlocks the data directory, so that the node can start again.
func (o *Offline) Close() {
	if o.blobs != nil {
		_ = o.blobs.Close() // nothing was written
	}
	o.Offline.Close()
}

// findBlobs determines which referenced blobs are stored locally and which are missing.
func (o *Offline) findBlobs(ctx context.Context) error {
	refs := maintenance.References{ArchiveRefs: ignoreNotFound(archive.NewReader(o.blobs, "").References), Assets: ignoreNotFound(maintenance.AssetLists(o.blobs))}
	referenced, err := refs.Referenced(ctx, o.tables.View(), nil)
	if err != nil {
		return err
	}
	missing, err := o.blobs.Missing(ctx, slices.Sorted(maps.Keys(referenced)))
	if err != nil {
		return err
	}
	o.Blobs, o.Missing = len(referenced), len(missing)
	for _, key := range missing {
		delete(referenced, key)
	}
	o.keys = slices.Sorted(maps.Keys(referenced))
	return nil
}

// ignoreNotFound wraps read to ignore blobs that are not stored locally, because such a blob is
// itself counted as missing.
func ignoreNotFound[T any](read func(context.Context, string) (T, error)) func(context.Context, string) (T, error) {
	return func(ctx context.Context, key string) (T, error) {
		found, err := read(ctx, key)
		if errors.Is(err, blob.ErrNotFound) {
			err = nil
		}
		return found, err
	}
}

// Backup writes a backup of the data directory to w. It omits blobs that only other nodes had.
func (o *Offline) Backup(ctx context.Context, w io.Writer, version string) error {
	info := o.Contents
	info.ClusterID, info.Version, info.SavedAt = o.ClusterID, version, time.Now().UnixMilli()
	all := func(string) bool { return true }
	return writeBackup(ctx, w, backupParts{info: info, state: o.tables.Freeze(), keys: o.keys, includes: all, open: o.blobs.Open, scratch: o.dir})
}

// RespondingVoters returns the IDs of the other voters that currently respond.
func (o *Offline) RespondingVoters(ctx context.Context) []string {
	secrets, err := keys.Settings{DataDir: o.dir, Loopback: true}.Secrets()
	if err != nil {
		return nil // no node would respond
	}
	dialer, err := secrets.Dialer(transport.TCP())
	if err != nil {
		return nil
	}
	return o.Offline.RespondingVoters(ctx, dialer)
}

// Recover makes this node the first voter of a paused successor of its mesh. It returns the
// directory in which the old state is kept.
func (o *Offline) Recover() (oldDir string, err error) {
	if err := beginSuccessor(o.tables, "the mesh was recovered from another node"); err != nil {
		return "", err
	}
	return o.CreateSuccessor(o.tables.Freeze())
}
