package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// simTouchInterval is how far an asset's UsedAt may lag in the simulator.
const simTouchInterval = 50

// assetKeys are the blob keys of the file lists of all assets.
var assetKeys = func() (keys []string) {
	for i := range 5 {
		keys = append(keys, strings.Repeat(fmt.Sprintf("%02x", 0x11*(i+1)), 32))
	}
	return keys
}()

// assetUser holds an execution's asset state. It has its own random source.
type assetUser struct {
	rng       *rand.Rand
	remaining int
	assets    []string // assets known to the execution
}

// maybeUseAssets occasionally performs an asset operation, and reports whether it did.
func (b *simExecution) maybeUseAssets() bool {
	k := &b.assetUser
	n := k.rng.IntN(100)
	switch {
	case k.remaining == 0 || n > 15:
		return false
	case n < 10:
		k.remaining--
		i := k.rng.IntN(len(assetKeys))
		b.request = &assets.PersistAsset{Session: b.session, Execution: b.id, Count: i + 2, Size: int64(i), BlobKey: assetKeys[i]}
	default:
		k.remaining--
		id, _ := assets.AssetID(assetKeys[k.rng.IntN(len(assetKeys))])
		b.request = &assets.UseAsset{Session: b.session, Execution: b.id, Asset: id}
	}
	b.onReply = func(reply core.Reply) {
		if reply.Err != nil && reply.Err.Code == core.CodeNotFound {
			return
		}
		if b.exitIfRefused(reply); reply.Err == nil {
			k.assets = append(k.assets, reply.As[assets.Response]().Response.Asset.ID)
		}
	}
	return true
}

// randomRefs returns references to a random subset of the execution's known assets.
func (k *assetUser) randomRefs() (refs []state.Reference) {
	for _, id := range k.assets {
		if k.rng.IntN(2) == 0 {
			refs = append(refs, state.Reference{Kind: state.KindAsset, ID: id})
		}
	}
	return refs
}

// simAssetCollector finds unreferenced assets, and later requests their removal.
type simAssetCollector struct {
	*sim
	rng     *rand.Rand
	pending *assets.DeleteAssets
}

func (c *simAssetCollector) act() {
	switch {
	case c.pending != nil && c.rng.IntN(3) == 0:
		c.send(c.pending, nil)
		c.pending = nil
	case c.pending == nil && c.rng.IntN(3) == 0:
		v := c.stores[c.leaderIndex].View()
		c.pending = &assets.DeleteAssets{Before: v.Meta().Time - simTouchInterval}
		used := c.usedKeys(v)
		for a := range v.Assets() {
			if !used[a.BlobKey] {
				c.pending.Assets = append(c.pending.Assets, a.ID)
			}
		}
	}
}

// usedKeys returns the blob keys that rows refer to, in the tables or in packs.
func (c *simAssetCollector) usedKeys(v *state.View) map[string]bool {
	used := map[string]bool{}
	for row := range v.Rows() {
		if _, ok := row.(*state.Asset); !ok {
			used = addKeys(used, c.oracle.blobKeys(row))
		}
	}
	for pack := range v.Packs() {
		for run := range pack.RunIDs() {
			for _, effect := range c.packer.blobs[pack.BlobKey][run] {
				keys, _, err := effect.BlobKeys()
				if err != nil {
					c.failf("pack %s: %v", pack.ID, err)
				}
				used = addKeys(used, keys)
			}
		}
	}
	return used
}

// blobKeys returns the blob keys of a row. Rows are immutable, and finding their keys by reflection
// after every entry would take a quarter of the simulator's time.
func (o *oracle) blobKeys(row state.Row) []string {
	keys, cached := o.blobKeyCache[row]
	if !cached {
		keys = slices.Collect(state.BlobKeys(row))
		o.blobKeyCache[row] = keys
	}
	return keys
}

func addKeys(set map[string]bool, keys []string) map[string]bool {
	for _, key := range keys {
		set[key] = true
	}
	return set
}

// checkAssetReply reports whether a reply is about assets, and checks it if so.
func (o *oracle) checkAssetReply(r core.Request, reply core.Reply) (handled bool, err error) {
	switch r := r.(type) {
	case *calls.SaveCheckpoints:
		return true, o.recordCheckpoints(r, reply)
	case *assets.PersistAsset:
		return true, o.checkAssetResponse(r.Session, r.Execution, reply, r.BlobKey, true)
	case *assets.UseAsset:
		for _, key := range assetKeys {
			if id, _ := assets.AssetID(key); id == r.Asset {
				err = o.checkAssetResponse(r.Session, r.Execution, reply, key, false)
			}
		}
		return true, err
	case *assets.DeleteAssets:
		for _, id := range r.Assets {
			delete(o.assets, id)
		}
		if reply.Err != nil {
			err = fmt.Errorf("removing unused assets was refused")
		}
		return true, err
	}
	return false, nil
}

// checkAssetResponse checks the reply to a request that creates or uses the asset with a blob key.
func (o *oracle) checkAssetResponse(session, execution string, reply core.Reply, key string, creates bool) error {
	id, _ := assets.AssetID(key)
	e, code := o.authorize(session, execution)
	switch {
	case e == nil:
		return expectRefusal(reply, code)
	case e.result != "":
		return expectRefusal(reply, core.CodeFenced)
	case e.markedCancelled:
		return expectRefusal(reply, core.CodeCancelled)
	case !creates && !slices.Contains(o.assets[id], o.workspaces[e.workspace].project) && reply.Err != nil:
		return expectRefusal(reply, core.CodeNotFound)
	case reply.Err != nil:
		return fmt.Errorf("an authorized session was refused")
	}
	if got := reply.As[assets.Response]().Response.Asset; got == nil || got.BlobKey != key ||
		(!o.view.HasDependency(execution, got.ID) && !isPersisted(o.view, execution, got.ID)) {
		return fmt.Errorf("the asset is %+v, but the execution has no row that records it", got)
	}
	o.assets[id] = append(o.assets[id], o.workspaces[e.workspace].project)
	return nil
}

func isPersisted(v *state.View, execution, asset string) bool {
	id, _ := state.ParseExecutionID(execution)
	for p := range v.PersistedBy(id) {
		if p.Asset == asset {
			return true
		}
	}
	return false
}

// compareAssets checks that every asset reference resolves and carries the asset's full metadata.
func (o *oracle) compareAssets(v *state.View) error {
	existing := map[string]*state.Asset{}
	for a := range v.Assets() {
		existing[a.BlobKey] = a
	}
	for run := range o.runs {
		for row := range v.RunRows(run) {
			for _, key := range o.blobKeys(row) {
				if slices.Contains(assetKeys, key) && existing[key] == nil {
					return fmt.Errorf("a row of run %s refers to a removed asset: %+v", run, row)
				}
			}
			e, ok := row.(*state.Execution)
			if !ok || e.Result == nil || e.Result.Value == nil {
				continue
			}
			for _, ref := range e.Result.Value.References {
				if a := existing[ref.BlobKey]; ref.Kind == state.KindAsset && (a == nil || a.ID != ref.ID || a.Count != ref.Count || a.Size != ref.Size) {
					return fmt.Errorf("%s returns an asset with missing or wrong metadata: %+v", e.ID(), ref)
				}
			}
		}
	}
	return nil
}
