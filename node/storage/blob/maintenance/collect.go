package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

const (
	// maxKeysPerRound limits the blobs that one round examines on each node.
	maxKeysPerRound = 100_000
	// BatchSize limits the number of keys in one request to another node.
	BatchSize = 1000
)

// CollectRequest instructs a node to remove blobs that are unreferenced at Index. The node waits
// for that index first.
type CollectRequest struct {
	Index uint64   `json:"index"`
	Keys  []string `json:"keys"`
	// UnusedSince is set if no writer has claimed the blobs, so that earlier leases do not count.
	UnusedSince *blob.Mark `json:"unusedSince,omitempty"`
}

// blobHolder sends the collector's requests to a node.
type blobHolder interface {
	// unleased returns the keys of the blobs whose lease has expired.
	unleased(ctx context.Context, node string) ([]string, error)
	// collect requests that the node remove the blobs that are still unleased. It returns how many
	// were removed.
	collect(ctx context.Context, node string, c CollectRequest) (int, error)
}

// collector garbage-collects unreferenced blobs (../../../RULES.md 11). The fields are as in
// Config.
type collector struct {
	References
	members      func() (live []string)
	read         func(ctx context.Context) (*state.View, error)
	deleteAssets func(ctx context.Context, r *assets.DeleteAssets) error
	logTime      func() int64
	peers        blobHolder
	claims       claimHolder
	onClaimed    func(key string) // called for each blob that only a claim keeps; may be nil
	grace        time.Duration

	assetsErr error // why unused assets were not deleted
}

// References reads the references to blobs that are stored outside the rows of the state.
type References struct {
	// ArchiveRefs reads the references of archived runs and of the items of long streams. Assets
	// reads the list of an asset's files. Both take the key of a blob.
	ArchiveRefs func(ctx context.Context, key string) ([]string, error)
	Assets      func(ctx context.Context, key string) (asset.List, error)
	// LogRefs returns the keys of the blobs that a node's log lines reference.
	LogRefs func(ctx context.Context, node string) ([]string, error)
	// IsLost reports whether a blob that v refers to is gone for good. RebuildRefs then replaces
	// ArchiveRefs. Both may be nil.
	IsLost      func(ctx context.Context, v *state.View, key string) bool
	RebuildRefs func(ctx context.Context, v *state.View, row state.Row) ([]string, error)
}

func (r References) isLost(ctx context.Context, v *state.View, key string) bool {
	return r.IsLost != nil && r.IsLost(ctx, v, key)
}

// listedKeys returns the keys in the list of a row (state.RefsKey).
func (r References) listedKeys(ctx context.Context, v *state.View, row state.Row) ([]string, error) {
	if r.isLost(ctx, v, state.RefsKey(row)) {
		return r.RebuildRefs(ctx, v, row)
	}
	return r.ArchiveRefs(ctx, state.RefsKey(row))
}

// Referenced returns the keys of all blobs referenced by v or by the logs of the given nodes.
func (r References) Referenced(ctx context.Context, v *state.View, nodes []string) (map[string]bool, error) {
	referenced := map[string]bool{}
	_, err := r.forEachReference(ctx, v, nodes, func(key string) { referenced[key] = true })
	return referenced, err
}

// round removes the unreferenced blobs whose leases have expired. It returns how many copies were
// removed.
func (c *collector) round(ctx context.Context) (removed int, err error) {
	nodes := c.members()
	candidates := map[string][]string{} // nodes by key
	for _, node := range nodes {
		keys, err := c.peers.unleased(ctx, node)
		if err != nil {
			return 0, err
		}
		for _, key := range keys {
			candidates[key] = append(candidates[key], node)
		}
	}
	if len(candidates) == 0 {
		return 0, nil
	}
	view, err := c.read(ctx) // the state must be read after the leases have expired
	if err != nil {
		return 0, err
	}
	unused, err := c.forEachReference(ctx, view, nodes, func(key string) { delete(candidates, key) })
	if err != nil {
		return 0, err
	}
	c.deleteUnusedAssets(ctx, view.Time(), unused) // their files are removed in a later round
	return c.removeAll(ctx, candidates, view.Index(), nil)
}

// removeAll instructs the nodes to remove blobs that are unreferenced at index.
func (c *collector) removeAll(ctx context.Context, candidates map[string][]string, index uint64, marks map[string]*blob.Mark) (removed int, err error) {
	perNode := map[string][]string{}
	for key, holders := range candidates {
		for _, node := range holders {
			perNode[node] = append(perNode[node], key)
		}
	}
	for node, keys := range perNode {
		for batch := range slices.Chunk(keys, BatchSize) {
			n, err := c.peers.collect(ctx, node, CollectRequest{index, batch, marks[node]})
			if removed += n; err != nil {
				return removed, err
			}
		}
	}
	return removed, nil
}

// forEachReference calls visit for every blob referenced by rows, archived runs, the nodes' logs or
// assets. It returns the IDs of the assets that nothing else references.
func (r References) forEachReference(ctx context.Context, v *state.View, nodes []string, visit func(key string)) (unused []string, err error) {
	used := map[string]bool{} // by the key of an asset's list
	for a := range v.Assets() {
		used[a.BlobKey] = false
	}
	mark := func(key string) {
		visit(key)
		if _, ok := used[key]; ok {
			used[key] = true
		}
	}
	var withLists []state.Row
	for row := range v.Rows() {
		if _, ok := row.(*state.Asset); ok {
			continue
		}
		for key := range state.BlobKeys(row) {
			mark(key)
		}
		if state.RefsKey(row) != "" {
			withLists = append(withLists, row)
		}
	}
	for _, row := range withLists {
		keys, err := r.listedKeys(ctx, v, row)
		if err != nil {
			return nil, fmt.Errorf("cannot read the blob references of archived runs or streams: %w", err)
		}
		for _, key := range keys {
			mark(key)
		}
	}
	for _, node := range nodes {
		keys, err := r.LogRefs(ctx, node)
		if err != nil {
			return nil, fmt.Errorf("cannot read the blob references in the logs of node %s: %w", node, err)
		}
		for _, key := range keys {
			mark(key)
		}
	}
	for a := range v.Assets() {
		if !used[a.BlobKey] {
			unused = append(unused, a.ID)
		}
		if err := r.forEachAssetBlob(ctx, v, a, visit); err != nil {
			return nil, err
		}
	}
	return unused, ctx.Err()
}

// Remove removes blobs from this node, once it has applied the state up to the leader's index in c.
func (j *Jobs) Remove(ctx context.Context, c CollectRequest) (removed int, err error) {
	return remove(ctx, j.Local, j.State, c)
}

func remove(ctx context.Context, local *blob.Local, store *state.Store, c CollectRequest) (removed int, err error) {
	if err := store.WaitIndex(ctx, c.Index); err != nil {
		return 0, err
	}
	for _, key := range c.Keys {
		var ok bool
		if c.UnusedSince != nil {
			ok, err = local.RemoveUnusedSince(key, *c.UnusedSince)
		} else {
			ok, err = local.Remove(ctx, key)
		}
		if err != nil {
			return removed, err
		}
		if ok {
			removed++
		}
	}
	return removed, nil
}
