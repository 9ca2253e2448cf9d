package archive

import (
	"context"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

// Action is what retention does to a run.
type Action uint8

// The actions. Expire removes only the run's large values.
const (
	Keep Action = iota
	Expire
	Delete
)

// exclusively calls fn while no other archive file is being written. The files that fn stores can
// be collected as soon as nothing refers to them.
func (p *Archiver) exclusively(ctx context.Context, fn func(context.Context) error) error {
	select {
	case p.writing <- struct{}{}:
		defer func() { <-p.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var claim blob.Claim
	err := fn(claim.Context(ctx))
	if err == nil { // otherwise a request may still be committed
		claim.Release()
	}
	return err
}

func (p *Archiver) request(ctx context.Context, r core.Request) error {
	reply, err := p.Do(ctx, r)
	if err == nil && reply.Err != nil {
		return reply.Err
	}
	return err
}

// MinArchiveAge is how many milliseconds a finished run always stays in the tables, so that those
// who wait for it are notified.
const MinArchiveAge = 1000

// ArchiveNow archives finished runs ahead of time, together with the runs that share their
// outcomes. It skips those that are still needed.
func (p *Archiver) ArchiveNow(ctx context.Context, runs []string) error {
	return p.exclusively(ctx, func(ctx context.Context) error {
		for progress := true; progress; {
			progress = false
			v, cutoff := p.State.View(), p.LogTime()-MinArchiveAge
			for workspace, ready := range withLinkingRuns(v, runs) {
				if ready = p.archivableRuns(v, ready, cutoff); len(ready) == 0 {
					continue
				}
				done, err := p.archive(ctx, v, workspace, cutoff, ready[:min(len(ready), MaxFileRuns)])
				if err != nil {
					return err
				}
				progress = progress || done
			}
		}
		return nil
	})
}

// withLinkingRuns returns the unarchived runs by workspace, each after the runs that link to it.
func withLinkingRuns(v *state.View, runs []string) map[string][]readyRun {
	out, seen := map[string][]readyRun{}, map[string]bool{}
	var add func(id string)
	add = func(id string) {
		run := v.Run(id)
		if run == nil || seen[id] {
			return
		}
		seen[id] = true
		for e := range v.RunExecutions(id, 0) {
			for linking := range v.Linked(e.ID()) {
				add(linking.Run)
			}
		}
		out[run.Workspace] = append(out[run.Workspace], readyRun{id: id})
	}
	for _, id := range runs {
		add(id)
	}
	return out
}

// CachedHandles returns the runs in the tables whose results a later call may receive from the cache,
// and that hold handles to other runs with an action. It returns those other runs for each.
func (p *Archiver) CachedHandles(ctx context.Context, actions map[string]Action) (map[string][]string, error) {
	v, held := p.State.View(), map[string][]string{}
	for row := range v.Rows() {
		e, ok := row.(*state.Execution)
		if !ok || !isCached(e) || e.Result == nil || e.Result.Value == nil {
			continue
		}
		s := scanner{Reader: p.Reader, ctx: ctx, view: v}
		s.addValue(e.Result.Value)
		ids, _, err := p.Reader.allReferences(ctx, v, &s.Contents)
		if err := errors.Join(s.err, err); err != nil {
			return nil, err
		}
		for _, id := range ids {
			if id != e.Run && actions[id] != Keep {
				held[e.Run] = append(held[e.Run], id)
			}
		}
	}
	return held, nil
}

// EvictCached removes the cached values that actions remove from archived runs, or that hold handles
// to those runs.
func (p *Archiver) EvictCached(ctx context.Context, actions map[string]Action) error {
	v := p.State.View()
	var entries []packs.PackedCacheEntry
	for k := range v.OldestCachedValues() {
		run := state.ExtractRunID(k.Execution)
		action := actions[run]
		if v.Run(run) != nil {
			action = Keep
		}
		s := scanner{Reader: p.Reader, ctx: ctx, view: v}
		if s.addValue(&k.Value); s.err != nil {
			return s.err
		}
		ids, _, err := p.Reader.allReferences(ctx, v, &s.Contents)
		if s.addNested(ids); err != nil || s.err != nil {
			return errors.Join(err, s.err)
		}
		if action == Delete || action == Expire && slices.ContainsFunc(s.Blobs, func(b Blob) bool { return b.Large }) ||
			slices.ContainsFunc(s.Needs, func(needed string) bool { return actions[needed] != Keep }) {
			entries = append(entries, packs.PackedCacheEntry{Workspace: k.Workspace, Key: k.Key, Execution: k.Execution})
		}
	}
	for batch := range slices.Chunk(entries, maxRequestRuns) {
		if err := p.request(ctx, &packs.EvictCached{Entries: batch}); err != nil {
			return err
		}
	}
	return nil
}

// Compact replaces the file of a pack with one that has only its current runs. It does nothing if
// the pack has been replaced.
func (p *Archiver) Compact(ctx context.Context, id string) error {
	return p.exclusively(ctx, func(ctx context.Context) error {
		v := p.State.View()
		if pack := v.Pack(id); pack != nil && pack.Runs != "" {
			return p.mergeFiles(ctx, v, []*state.Pack{pack})
		}
		return nil
	})
}

// Rewrite is like Compact, but first applies actions to the runs. It skips those that have become
// needed, and deletes them from actions.
func (p *Archiver) Rewrite(ctx context.Context, id string, actions map[string]Action, needed *Needed) error {
	return p.exclusively(ctx, func(ctx context.Context) error {
		for { // each repetition has fewer runs
			if err := p.rewrite(ctx, id, actions, needed); !errors.Is(err, errNeeded) {
				return err
			}
		}
	})
}

func (p *Archiver) rewrite(ctx context.Context, id string, actions map[string]Action, needed *Needed) error {
	v := p.State.View()
	pack := v.Pack(id)
	if pack == nil {
		return nil
	}
	err := needed.Update(ctx, v)
	var affected, deleted []string
	for run := range pack.RunIDs() {
		if needed.has(run) {
			delete(actions, run)
		}
		if actions[run] != Keep {
			affected = append(affected, run)
		}
		if actions[run] == Delete {
			deleted = append(deleted, run)
		}
	}
	if err != nil || len(affected) == 0 {
		return err
	}
	if p.Reader.isFileLost(ctx, v, pack) {
		return p.removeUnlessNeeded(ctx, needed, deleted, &packs.DeletePackedRuns{Pack: id, Runs: deleted})
	}
	w, request := NewWriter(p.Reader.References), &packs.RewritePack{Deleted: deleted}
	if request.From, err = p.copyRuns(ctx, v, w, pack, actions); err != nil {
		return err
	}
	if request.File, err = w.Store(ctx, p.Reader.blobs); err != nil {
		return err
	}
	return p.removeUnlessNeeded(ctx, needed, affected, request)
}

// copyRuns writes the runs of a pack to w, after applying actions to them.
func (p *Archiver) copyRuns(ctx context.Context, v *state.View, w *Writer, pack *state.Pack, actions map[string]Action) (packs.MergedPack, error) {
	copied := packs.MergedPack{Pack: pack.ID}
	if pack.Runs == "" {
		return copied, nil
	}
	file, err := p.Reader.open(ctx, pack.BlobKey)
	if err != nil {
		return copied, err
	}
	for s, rows := range file.All(&err) {
		if !pack.Has(s.Run) || actions[s.Run] == Delete {
			continue
		}
		if actions[s.Run] == Expire {
			if err := p.expireValues(ctx, v, rows); err != nil {
				return copied, err
			}
		}
		if err := w.Add(ctx, s, rows); err != nil {
			return copied, err
		}
		copied.Runs = append(copied.Runs, s.Run)
	}
	return copied, err
}

// expireValues replaces the rows of a run with ones that lack its large values.
func (p *Archiver) expireValues(ctx context.Context, v *state.View, effects []state.Effect) error {
	rows, err := decodeRows(effects)
	s := scanner{Reader: p.Reader, ctx: ctx, view: v, expire: true, err: err}
	for i := 0; i < len(rows) && s.err == nil; i++ {
		if run, ok := rows[i].(*state.Run); ok {
			run.ValuesExpiredAt = p.LogTime()
		}
		if s.addRow(rows[i]); s.err == nil {
			effects[i], s.err = state.EncodeRow(rows[i])
		}
	}
	return s.err
}
