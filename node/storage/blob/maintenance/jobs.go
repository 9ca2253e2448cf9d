package maintenance

import (
	"context"
	"errors"
	"io"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/hashicorp/go-hclog"
)

// Config connects the jobs to their node.
type Config struct {
	Node    string // this node's ID
	Local   *blob.Local
	Mesh    *blob.Mesh
	State   *state.Store
	Buckets *Buckets // nil if no buckets are configured
	Logger  hclog.Logger

	// Call and Get send requests to another node.
	Call func(ctx context.Context, node, path string, body []byte, response any) error
	Get  func(ctx context.Context, node, path string, query url.Values) (io.ReadCloser, error)
	// Read returns a view of the state with everything that was committed before the call.
	Read func(context.Context) (*state.View, error)
	// LiveNodes returns the live nodes. complete reports whether they include every node that holds
	// data.
	LiveNodes func() (nodes []string, complete bool)
	// Changed returns a channel that fires when other nodes join or leave, and a function that
	// unsubscribes.
	Changed func() (<-chan struct{}, func())
	// Holders returns the IDs of the live nodes that should keep copies. LeavingNodes returns the
	// nodes that are being removed, with the time at which each removal was requested.
	Holders      func() []string
	LeavingNodes func() map[string]int64
	// ArchiveRefs reads the keys of the blobs that archived runs reference, from the blob that
	// lists them.
	ArchiveRefs func(ctx context.Context, key string) ([]string, error)
	// RebuildRefs is as in References.
	RebuildRefs func(ctx context.Context, v *state.View, row state.Row) ([]string, error)
	// LogRefs returns the keys of the blobs that this node's log lines reference.
	LogRefs func() ([]string, error)
	// DeleteAssets removes the rows of unreferenced assets, except those that are nested in values.
	DeleteAssets func(ctx context.Context, r *assets.DeleteAssets) error
	// LogTime returns the leader's log time, in milliseconds.
	LogTime func() int64
	// FlushReferences waits until the references that no claim covers are in the state or in a
	// journal: those of queued log lines, and of results that were saved before a restart.
	FlushReferences func(context.Context) error

	// These are shortened in tests. Zero means the default.
	ReaderGrace, RepairGrace, SyncInterval time.Duration
}

// Jobs holds the maintenance jobs of one node.
type Jobs struct {
	Config
	repairs     repairs
	collections collections
	lost        sync.Map // the keys for which IsLost has returned true
}

// New returns the jobs without starting them. Repair, Collect and Sync run them.
func New(cfg Config) *Jobs {
	return &Jobs{Config: cfg, repairs: repairs{wake: make(chan struct{}, 1)}, collections: collections{wake: make(chan struct{}, 1)}}
}

// references returns a reader of the blob references in the state and the logs.
func (j *Jobs) references() References {
	return References{ArchiveRefs: j.ArchiveRefs, Assets: AssetLists(j.Mesh), LogRefs: j.fetchLogRefs, IsLost: j.IsLost, RebuildRefs: j.RebuildRefs}
}

// IsLost reports whether a blob that v refers to is gone for good: neither the nodes nor the buckets
// had it while all nodes were online, and it was not removed because its row has changed since v,
// which may be nil.
func (j *Jobs) IsLost(ctx context.Context, v *state.View, key string) bool {
	_, wasComplete := j.LiveNodes()
	content, err := j.Mesh.Peek(ctx, key)
	if err == nil {
		_ = content.Close() // nothing was read
		j.lost.Delete(key)
	}
	_, wasLost := j.lost.Load(key)
	if _, complete := j.LiveNodes(); !errors.Is(err, blob.ErrNotFound) || !wasLost && !(wasComplete && complete) {
		return false
	}
	if v == nil {
		return true
	}
	latest, err := j.Read(ctx)
	if err != nil {
		return false
	}
	for row := range v.RowsNotIn(latest) {
		if slices.Contains(slices.Collect(state.BlobKeys(row)), key) {
			return false
		}
	}
	j.lost.Store(key, true)
	return true
}

// Referenced returns the keys of all blobs referenced by view or by the logs of the given nodes.
func (j *Jobs) Referenced(ctx context.Context, view *state.View, nodes []string) (map[string]bool, error) {
	return j.references().Referenced(ctx, view, nodes)
}

// AssetLists returns a function that reads an asset's file list from s.
func AssetLists(s blob.Store) func(ctx context.Context, key string) (asset.List, error) {
	return func(ctx context.Context, key string) (asset.List, error) {
		data, err := blob.ReadAll(ctx, s, key, asset.MaxListBytes)
		if err != nil {
			return asset.List{}, err
		}
		return asset.Decode(data)
	}
}
