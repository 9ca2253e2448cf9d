package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// collectEvery is how often a leader looks for blobs that nothing refers to.
	collectEvery = 10 * time.Minute
	// collectMost bounds the blobs that one round looks at on each node.
	collectMost = 100_000
	// AtOnce bounds the keys of one request to another node.
	AtOnce = 1000
)

// Collection orders a node to remove blobs to which nothing refers at the index. The node waits for that index first.
type Collection struct {
	Index uint64   `json:"index"`
	Keys  []string `json:"keys"`
}

// blobHolder sends the requests of the collector to a node.
type blobHolder interface {
	// unleased lists blobs whose lease is over.
	unleased(ctx context.Context, node string) ([]string, error)
	// collect makes the node remove blobs that are still not leased. It returns how many were removed.
	collect(ctx context.Context, node string, c Collection) (int, error)
}

// collector removes blobs that nothing refers to any more (../../../RULES.md 11). The fields are as in Config.
type collector struct {
	References
	members func() (nodes []string, complete bool)
	read    func(ctx context.Context) (*state.View, error)
	forget  func(ctx context.Context, r *scheduler.ForgetAssets) error
	peers   blobHolder
}

// References reads what refers to blobs beside the rows of the state.
type References struct {
	// Archived reads what archived runs and the items of long streams refer to, Assets the list of an asset's files. Both take the key of a blob.
	Archived func(ctx context.Context, key string) ([]string, error)
	Assets   func(ctx context.Context, key string) (asset.List, error)
	// Logged reads the keys of the blobs to which the log lines of a node refer.
	Logged func(ctx context.Context, node string) ([]string, error)
}

// Named returns the keys of all blobs that a state refers to, or the logs of some nodes.
func (r References) Named(ctx context.Context, v *state.View, nodes []string) (map[string]bool, error) {
	named := map[string]bool{}
	_, err := r.each(ctx, v, nodes, func(key string) { named[key] = true })
	return named, err
}

// round removes blobs to which nothing refers. It returns how many copies were removed.
func (c *collector) round(ctx context.Context) (removed int, err error) {
	nodes, complete := c.members()
	if !complete {
		return 0, errors.New("a node of the mesh is away: what its logs refer to is not known; they are removed when it is back, was removed ('coflux nodes remove') or has been away for a day")
	}
	named := map[string][]string{} // nodes by key
	for _, node := range nodes {
		keys, err := c.peers.unleased(ctx, node)
		if err != nil {
			return 0, err
		}
		for _, key := range keys {
			named[key] = append(named[key], node)
		}
	}
	if len(named) == 0 {
		return 0, nil
	}
	view, err := c.read(ctx) // after the leases were over
	if err != nil {
		return 0, err
	}
	unused, err := c.each(ctx, view, nodes, func(key string) { delete(named, key) })
	if err != nil {
		return 0, err
	}
	if err := c.forgetAssets(ctx, view, unused); err != nil { // their files go in a later round
		return 0, err
	}
	perNode := map[string][]string{}
	for key, holders := range named {
		for _, node := range holders {
			perNode[node] = append(perNode[node], key)
		}
	}
	for node, keys := range perNode {
		for some := range slices.Chunk(keys, AtOnce) {
			n, err := c.peers.collect(ctx, node, Collection{view.Index(), some})
			if removed += n; err != nil {
				return removed, err
			}
		}
	}
	return removed, nil
}

// each calls keepOne for every blob that something refers to: rows, archived runs, the logs of the nodes, and assets. It returns the
// ids of the assets to which nothing else refers.
func (r References) each(ctx context.Context, v *state.View, nodes []string, keepOne func(key string)) (unused []string, err error) {
	used := map[string]bool{} // by the key of an asset's list
	for a := range v.Assets() {
		used[a.BlobKey] = false
	}
	keep := func(key string) {
		keepOne(key)
		if _, ok := used[key]; ok {
			used[key] = true
		}
	}
	var lists []string
	for row := range v.Rows() {
		if _, ok := row.(*state.Asset); ok {
			continue
		}
		for key := range state.BlobKeys(row) {
			keep(key)
		}
		if list := state.RefsKey(row); list != "" {
			lists = append(lists, list)
		}
	}
	for _, list := range lists {
		keys, err := r.Archived(ctx, list)
		if err != nil {
			return nil, fmt.Errorf("what archived runs or streams refer to cannot be read: %w", err)
		}
		for _, key := range keys {
			keep(key)
		}
	}
	for _, node := range nodes {
		keys, err := r.Logged(ctx, node)
		if err != nil {
			return nil, fmt.Errorf("what the logs of node %s refer to is not known: %w", node, err)
		}
		for _, key := range keys {
			keep(key)
		}
	}
	for a := range v.Assets() {
		if !used[a.BlobKey] {
			unused = append(unused, a.ID)
		}
		if err := r.eachOfAsset(ctx, a, keepOne); err != nil {
			return nil, err
		}
	}
	return unused, ctx.Err()
}

// CollectOnce removes the blobs to which nothing refers now. It returns how many copies were removed.
func (j *Jobs) CollectOnce(ctx context.Context) (removed int, err error) {
	c := &collector{References: j.references(), members: j.Present, read: j.Read, forget: j.Forget, peers: j}
	return c.round(ctx)
}

// Collect removes blobs to which nothing refers, every ten minutes, until ctx ends. The leader does it.
func (j *Jobs) Collect(ctx context.Context) {
	for clock.Pause(ctx, collectEvery) {
		removed, err := j.CollectOnce(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			j.Logger.Info("blobs that nothing refers to are not removed now", "removed", removed, "reason", err)
		case removed > 0:
			j.Logger.Info("blobs that nothing refers to were removed", "copies", removed)
		}
	}
}

// Remove removes blobs from this node, once it has seen everything that the leader had.
func (j *Jobs) Remove(ctx context.Context, c Collection) (removed int, err error) {
	return remove(ctx, j.Local, j.State, c)
}

func remove(ctx context.Context, local *blob.Local, store *state.Store, c Collection) (removed int, err error) {
	if err := store.WaitIndex(ctx, c.Index); err != nil {
		return 0, err
	}
	for _, key := range c.Keys {
		gone, err := local.Remove(ctx, key)
		if err != nil {
			return removed, err
		}
		if gone {
			removed++
		}
	}
	return removed, nil
}
