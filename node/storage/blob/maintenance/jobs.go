package maintenance

import (
	"context"
	"io"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// Config connects the jobs to their node.
type Config struct {
	Node    string // the id of this node
	Local   *blob.Local
	Mesh    *blob.Mesh
	State   *state.Store
	Buckets *Buckets // nil for none
	Logger  hclog.Logger

	// Call and Get send requests to another node.
	Call func(ctx context.Context, node, path string, body []byte, answer any) error
	Get  func(ctx context.Context, node, path string, query url.Values) (io.ReadCloser, error)
	// Read returns a view of the state with everything that was committed before the call.
	Read func(context.Context) (*state.View, error)
	// Present are the live nodes. complete tells whether every node that holds data is among them.
	Present func() (nodes []string, complete bool)
	// Changed fires when other nodes come or go, until the returned function is called.
	Changed func() (<-chan struct{}, func())
	// Holders gives the live nodes that are to keep copies, by id. Leavers gives the nodes that are being removed, and since when.
	Holders func() []string
	Leavers func() map[string]int64
	// Archived reads the keys of the blobs that archived runs refer to, from the blob that lists them.
	Archived func(ctx context.Context, key string) ([]string, error)
	// Logged are the keys of the blobs that this node's log lines refer to.
	Logged func() ([]string, error)
	// Forget asks the leader to remove the rows of assets to which nothing refers.
	Forget func(ctx context.Context, r *scheduler.ForgetAssets) error

	// RepairGrace and SyncEvery are shorter in tests; 0 means the usual.
	RepairGrace, SyncEvery time.Duration
}

// Jobs are the jobs of one node.
type Jobs struct {
	Config
	repairs repairs
}

// New prepares the jobs; Repair, Collect and Sync run them.
func New(cfg Config) *Jobs {
	return &Jobs{Config: cfg, repairs: repairs{hurry: make(chan struct{}, 1)}}
}

// references reads which blobs the state and the logs refer to.
func (j *Jobs) references() References {
	return References{Archived: j.Archived, Assets: AssetLists(j.Mesh), Logged: j.logged}
}

// Named returns the keys of all blobs that a state refers to, or the logs of some nodes.
func (j *Jobs) Named(ctx context.Context, view *state.View, nodes []string) (map[string]bool, error) {
	return j.references().Named(ctx, view, nodes)
}

// AssetLists reads the lists of assets' files from a store.
func AssetLists(s blob.Store) func(ctx context.Context, key string) (asset.List, error) {
	return func(ctx context.Context, key string) (asset.List, error) {
		text, err := blob.Content(ctx, s, key, asset.MaxList)
		if err != nil {
			return asset.List{}, err
		}
		return asset.Decode(text)
	}
}
