package packs

import (
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/core"
)

// EvictCached removes cached values of packed runs. The leader issues it before RewritePack.
type EvictCached struct {
	Entries []PackedCacheEntry // their values are ignored
}

func (r *EvictCached) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, entry := range r.Entries {
		for _, k := range slices.Collect(d.CachedValues(entry.Workspace, entry.Key)) {
			if k.Execution == entry.Execution {
				d.Delete(k)
			}
		}
	}
	return core.NoResponse{}, nil
}

// RewritePack replaces a pack with one that lacks deleted runs and expired values. The leader
// issues it. Runs that were restored in the meantime are not affected.
type RewritePack struct {
	File    PackFile
	From    MergedPack
	Deleted []string
}

func (r *RewritePack) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, run := range r.Deleted {
		if s := d.Sweep(EraseSweepID(run)); s != nil && s.Held { // its restore can no longer finish
			released := *s
			released.Held = false
			d.Put(&released)
		}
	}
	if _, err := (&DeletePackedRuns{Pack: r.From.Pack, Runs: r.Deleted}).Decide(d); err != nil {
		return core.NoResponse{}, err
	}
	return (&MergePacks{File: r.File, From: []MergedPack{r.From}}).Decide(d)
}
