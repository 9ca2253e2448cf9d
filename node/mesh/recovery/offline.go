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
	// Contents counts what the state names.
	Contents backup.Info `json:"contents"`
	// LastEntryAt is when the last entry was decided, in milliseconds since 1970.
	LastEntryAt int64 `json:"lastEntryAt"`
	// Blobs is how many values, files and archived runs the state names, and Missing how many of them have no copy in this directory.
	Blobs   int `json:"blobs"`
	Missing int `json:"missing"`

	dir    string
	tables *state.Store
	blobs  *blob.Local
	keys   []string // of the blobs that are here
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
	o.Contents, o.LastEntryAt = infoOf(o.tables.View()), o.tables.View().Time()
	return o, nil
}

// Close lets the node start again.
func (o *Offline) Close() {
	if o.blobs != nil {
		_ = o.blobs.Close() // nothing was written
	}
	o.Offline.Close()
}

// findBlobs tells the blobs that are here from those that only other nodes had.
func (o *Offline) findBlobs(ctx context.Context) error {
	refs := maintenance.References{Archived: unlessMissing(archive.NewReader(o.blobs, "").References), Assets: unlessMissing(maintenance.AssetLists(o.blobs))}
	named, err := refs.Named(ctx, o.tables.View(), nil)
	if err != nil {
		return err
	}
	missing, err := o.blobs.Missing(ctx, slices.Sorted(maps.Keys(named)))
	if err != nil {
		return err
	}
	o.Blobs, o.Missing = len(named), len(missing)
	for _, key := range missing {
		delete(named, key)
	}
	o.keys = slices.Sorted(maps.Keys(named))
	return nil
}

// unlessMissing reads nothing if a blob is not here, because it counts as missing itself.
func unlessMissing[T any](read func(context.Context, string) (T, error)) func(context.Context, string) (T, error) {
	return func(ctx context.Context, key string) (T, error) {
		found, err := read(ctx, key)
		if errors.Is(err, blob.ErrNotFound) {
			err = nil
		}
		return found, err
	}
}

// Backup writes a backup of the data directory. Blobs that only other nodes had are not in it.
func (o *Offline) Backup(ctx context.Context, w io.Writer, version string) error {
	info := o.Contents
	info.ClusterID, info.Version, info.SavedAt = o.ClusterID, version, time.Now().UnixMilli()
	all := func(string) bool { return true }
	return writeBackup(ctx, w, backupParts{info: info, state: o.tables.Freeze(), keys: o.keys, holds: all, open: o.blobs.Open, scratch: o.dir})
}

// Answering returns the ids of the other voting nodes that answer now.
func (o *Offline) Answering(ctx context.Context) []string {
	secrets, err := keys.Settings{DataDir: o.dir, Loopback: true}.Secrets()
	if err != nil {
		return nil // no node would answer
	}
	dialer, err := secrets.Dialer(transport.TCP())
	if err != nil {
		return nil
	}
	return o.Offline.Answering(ctx, dialer)
}

// Recover makes this node the first voter of a successor of its mesh, which is paused. It returns the directory that keeps the old state.
func (o *Offline) Recover() (kept string, err error) {
	if err := beginSuccessor(o.tables, "the mesh was recovered from another node"); err != nil {
		return "", err
	}
	return o.Succeed(o.tables.Freeze())
}
