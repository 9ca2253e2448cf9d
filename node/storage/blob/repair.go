package blob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// keyBatchSize is the approximate number of keys in one request to a peer.
	keyBatchSize = 500
	// scrubRate is the maximum number of bytes per second that Scrub reads.
	scrubRate = 20 << 20
)

// Keys returns an iterator over the keys of the local blobs, in no particular order. If the walk
// fails, it ends with an error.
func (l *Local) Keys() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		err := fs.WalkDir(l.root.FS(), blobDir, func(file string, d fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil // removed in the meantime
			case err != nil:
				return err
			case file == tmpDir:
				return fs.SkipDir
			case d.IsDir():
				return nil
			}
			key := strings.ReplaceAll(strings.TrimPrefix(path.Clean(file), blobDir+"/"), "/", "")
			if CheckKey(key) == nil && !yield(key, nil) {
				return fs.SkipAll
			}
			return nil
		})
		if err != nil {
			yield("", fmt.Errorf("cannot list the blobs: %w", err))
		}
	}
}

// RepairResult is the result of Repair.
type RepairResult struct {
	Examined int   // local blobs examined
	Copied   int   // copies made on other nodes
	Failed   int   // copies that could not be made
	Err      error // the last failure
}

// MissingFunc queries a node and returns the keys of the blobs that it does not have.
type MissingFunc func(ctx context.Context, node string, keys []string) ([]string, error)

// Repair checks which nodes have copies of the local blobs, and creates the missing copies on the
// blobs' holders. Copies are missing after nodes have left or joined. Of the nodes that have a
// blob, the highest-ranked one makes the copies. A blob that is kept in external storage and is not
// leased needs none. Nor does one for which isWanted returns false, unless isWanted is nil.
func (m *Mesh) Repair(ctx context.Context, findMissing MissingFunc, isWanted func(key string) bool) (r RepairResult, err error) {
	var batch []string
	for key, err := range m.Local.Keys() {
		if err != nil {
			return r, err
		}
		if batch = append(batch, key); len(batch) == keyBatchSize {
			m.repairBatch(ctx, findMissing, isWanted, batch, &r)
			batch = batch[:0]
		}
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
	}
	m.repairBatch(ctx, findMissing, isWanted, batch, &r)
	return r, ctx.Err()
}

func (m *Mesh) repairBatch(ctx context.Context, findMissing MissingFunc, isWanted func(string) bool, keys []string, r *RepairResult) {
	r.Examined += len(keys)
	keysByNode, holders := map[string][]string{}, map[string][]string{}
	for _, key := range keys {
		live, required := m.targets(key)
		holders[key] = live[:min(required, len(live))]
		for _, node := range holders[key] {
			if node != m.Self {
				keysByNode[node] = append(keysByNode[node], key)
			}
		}
	}
	missing, unresponsive := map[string]map[string]bool{}, map[string]bool{}
	incomplete := map[string]bool{} // by key
	for node, keys := range keysByNode {
		missingKeys, err := findMissing(ctx, node, keys)
		if err != nil {
			unresponsive[node] = true // its copies are checked in the next repair
			r.Failed, r.Err = r.Failed+1, fmt.Errorf("node %s: %w", node, err)
			continue
		}
		missing[node] = map[string]bool{}
		for _, key := range missingKeys {
			missing[node][key] = true
			incomplete[key] = true
		}
	}
	for _, key := range keys {
		if !incomplete[key] || isWanted != nil && !isWanted(key) {
			continue
		}
		m.repairOne(ctx, key, holders[key], func(node string) (lacks, known bool) { return missing[node][key], !unresponsive[node] }, r)
	}
}

// repairOne creates the missing copies of one blob, unless a higher-ranked holder has it.
func (m *Mesh) repairOne(ctx context.Context, key string, holders []string, lacks func(node string) (lacks, known bool), r *RepairResult) {
	for _, node := range holders {
		if node == m.Self {
			break
		}
		if isMissing, known := lacks(node); known && !isMissing {
			return
		}
	}
	checkedExternal := false
	for _, node := range holders {
		if isMissing, known := lacks(node); node == m.Self || !known || !isMissing || ctx.Err() != nil {
			continue
		}
		if !checkedExternal && m.storedExternally(ctx, key) {
			return
		}
		checkedExternal = true
		copyCtx, cancel := context.WithTimeout(ctx, time.Hour)
		err := m.copyTo(copyCtx, node, source{key: key})
		cancel()
		if err != nil {
			r.Failed, r.Err = r.Failed+1, fmt.Errorf("node %s: %w", node, err)
			continue
		}
		r.Copied++
	}
}

// storedExternally reports whether a blob needs no copies on nodes, because it is in external
// storage and not leased.
func (m *Mesh) storedExternally(ctx context.Context, key string) bool {
	if m.External == nil || m.Local.leased(key) {
		return false
	}
	retained, err := m.External.Retains(ctx, key)
	return err == nil && retained
}

// Scrub reads all local blobs once, at a limited rate, and refetches the corrupt ones. It returns
// the number of corrupt blobs, and the number of corrupt blobs with no intact copy on another node.
func (m *Mesh) Scrub(ctx context.Context) (corrupt, lost int, err error) {
	for key, err := range m.Local.Keys() {
		if err != nil {
			return corrupt, lost, err
		}
		start := time.Now()
		r, size, err := m.Local.Open(ctx, key)
		switch {
		case err == nil:
			_ = r.Close()
		case ctx.Err() != nil:
			return corrupt, lost, ctx.Err()
		case errors.Is(err, ErrNotFound):
		default:
			corrupt++
			m.Log.Error("blob is corrupt on this node's disk", "blob", key, "error", err)
			if err := m.fetchShared(ctx, key, err); err != nil {
				lost++
				m.Log.Error("no intact copy of a corrupt blob was found", "blob", key, "error", err)
			}
		}
		if !clock.Sleep(ctx, time.Duration(size)*time.Second/scrubRate-time.Since(start)) {
			return corrupt, lost, ctx.Err()
		}
	}
	return corrupt, lost, nil
}

// Missing returns the keys whose blobs are not stored locally.
func (l *Local) Missing(ctx context.Context, keys []string) (missing []string, err error) {
	for _, key := range keys {
		has, err := l.Has(ctx, key)
		if err != nil {
			return nil, err
		}
		if !has {
			missing = append(missing, key)
		}
	}
	return missing, nil
}
