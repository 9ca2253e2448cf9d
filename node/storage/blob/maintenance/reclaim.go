package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// readerGrace is how long a blob stays after it was first seen to be unreferenced, for readers that
// have just obtained its key.
const readerGrace = 10 * time.Second

// claimHolder sends the requests of reclaim to a node.
type claimHolder interface {
	// stored calls visit with the key of each of the node's blobs.
	stored(ctx context.Context, node string, visit func(key string)) error
	// mark returns the node's current blob.Mark.
	mark(ctx context.Context, node string) (blob.Mark, error)
	// claimed calls visit with each key that the node's writers have claimed.
	claimed(ctx context.Context, node string, visit func(key string)) error
}

// reclaim removes the blobs that are neither referenced nor claimed, without waiting for their
// leases to expire (../../../RULES.md 14). It returns how many copies were removed.
func (c *collector) reclaim(ctx context.Context) (removed int, err error) {
	nodes := c.members()
	candidates, err := c.unreferenced(ctx, nodes)
	if err != nil || len(candidates) == 0 {
		return 0, err
	}
	marks := map[string]*blob.Mark{}
	for _, node := range nodes {
		mark, err := c.claims.mark(ctx, node)
		if err != nil {
			return 0, err
		}
		marks[node] = &mark
	}
	keep := func(key string) { delete(candidates, key) }
	keepClaimed := func(key string) {
		if candidates[key] != nil && c.onClaimed != nil {
			c.onClaimed(key)
		}
		keep(key)
	}
	for _, node := range nodes { // after all marks, which protect the blobs of later writers
		if err := c.claims.claimed(ctx, node, keepClaimed); err != nil {
			return 0, err
		}
	}
	if len(candidates) == 0 || !clock.Sleep(ctx, c.grace) {
		return 0, ctx.Err()
	}
	view, err := c.read(ctx) // after the claims, so that it has the rows of those that were released
	if err != nil {
		return 0, err
	}
	if slices.ContainsFunc(c.members(), func(node string) bool { return !slices.Contains(nodes, node) }) {
		return 0, errors.New("a node has just come online")
	}
	if err := checkClaimsKnown(view, nodes, c.logTime()); err != nil {
		return 0, err
	}
	if _, err := c.forEachReference(ctx, view, nodes, keep); err != nil {
		return 0, err
	}
	return c.removeAll(ctx, candidates, view.Index(), marks)
}

// unreferenced returns the nodes that store each unreferenced blob. It also deletes unused assets,
// whose files the next round finds.
func (c *collector) unreferenced(ctx context.Context, nodes []string) (map[string][]string, error) {
	view, readAt, err := c.readWithTime(ctx)
	if err != nil {
		return nil, err
	}
	seed, referenced := maphash.MakeSeed(), map[uint64]struct{}{} // a collision only delays a removal
	unused, err := c.forEachReference(ctx, view, nodes, func(key string) { referenced[maphash.String(seed, key)] = struct{}{} })
	if err != nil {
		return nil, err
	}
	c.deleteUnusedAssets(ctx, readAt, unused)
	candidates := map[string][]string{}
	for _, node := range nodes {
		err := c.claims.stored(ctx, node, func(key string) {
			if _, ok := referenced[maphash.String(seed, key)]; !ok && (len(candidates) < maxKeysPerRound || candidates[key] != nil) {
				candidates[key] = append(candidates[key], node)
			}
		})
		if err != nil {
			return nil, fmt.Errorf("cannot list the blobs of node %s: %w", view.NodeName(node), err)
		}
	}
	return candidates, nil
}

// checkClaimsKnown returns an error if a writer may rely on a node whose claims were not read.
func checkClaimsKnown(v *state.View, queried []string, now int64) error {
	isRecent := func(at int64) bool { return at > 0 && now-at < blob.Lease.Milliseconds() }
	unshared := "" // why the claims of an upload may be on only one node
	for m := range v.Members() {
		if m.Removed && !isRecent(m.RemovedAt) {
			continue
		}
		if state.IsUnsupported(m.Schema) {
			unshared = "node " + m.Name + " has not been upgraded"
		} else if m.SchemaAt > m.JoinedAt && isRecent(m.SchemaAt) {
			unshared = "node " + m.Name + " was upgraded in the last two hours"
		}
	}
	for m := range v.Members() {
		switch {
		case slices.Contains(queried, m.ID) && isRecent(m.Schema4At):
			return errors.New("node " + m.Name + " was upgraded in the last two hours")
		case slices.Contains(queried, m.ID):
		case (m.Removed || m.UnreachableSince > 0) && !isRecent(cmp.Or(m.UnreachableSince, m.RemovedAt, m.LeavingAt)):
		case unshared != "" && m.Removed:
			return errors.New("node " + m.Name + " has left the mesh in the last two hours, and " + unshared)
		case unshared != "":
			return errors.New("node " + m.Name + " has been offline for less than two hours, and " + unshared)
		case hasExecutions(v, m.ID):
			return errors.New("node " + m.Name + " is offline, and its executions have not been abandoned yet")
		}
	}
	return nil
}

func hasExecutions(v *state.View, node string) bool {
	for s := range v.SessionsByNode(node) {
		for range v.Leased(s.ID) {
			return true
		}
	}
	return false
}
