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
	// askAtOnce is about how many keys a peer is asked at once.
	askAtOnce = 500
	// scrubRate is how many bytes a second Scrub reads at most.
	scrubRate = 20 << 20
)

// Keys walks the keys of the local blobs, in no particular order. If the walk cannot continue, it ends with an error.
func (l *Local) Keys() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		err := fs.WalkDir(l.root.FS(), blobDir, func(file string, d fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil // it has gone meanwhile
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

// Repaired is the result of Repair.
type Repaired struct {
	Looked int   // blobs that are here
	Copied int   // copies made on other nodes
	Failed int   // copies that could not be made
	Err    error // of the last of these
}

// Missing asks a node which of the keys it does not have.
type Missing func(ctx context.Context, node string, keys []string) ([]string, error)

// Repair finds out which nodes have copies of the blobs that are here, and makes the missing ones on the nodes that are to hold them. Copies are missing
// if nodes have left or joined. Of the nodes that have a blob, the first in its order makes the copies. A blob that is kept beyond the nodes and is not
// leased needs none.
func (m *Mesh) Repair(ctx context.Context, ask Missing) (r Repaired, err error) {
	var some []string
	for key, err := range m.Local.Keys() {
		if err != nil {
			return r, err
		}
		if some = append(some, key); len(some) == askAtOnce {
			m.repairSome(ctx, ask, some, &r)
			some = some[:0]
		}
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
	}
	m.repairSome(ctx, ask, some, &r)
	return r, ctx.Err()
}

func (m *Mesh) repairSome(ctx context.Context, ask Missing, keys []string, r *Repaired) {
	r.Looked += len(keys)
	asked, holders := map[string][]string{}, map[string][]string{}
	for _, key := range keys {
		live, need := m.targets(key)
		holders[key] = live[:min(need, len(live))]
		for _, node := range holders[key] {
			if node != m.Self {
				asked[node] = append(asked[node], key)
			}
		}
	}
	missing, silent := map[string]map[string]bool{}, map[string]bool{}
	for node, keys := range asked {
		lacks, err := ask(ctx, node, keys)
		if err != nil {
			silent[node] = true // it did not answer, so its copies are checked next time
			r.Failed, r.Err = r.Failed+1, fmt.Errorf("node %s: %w", node, err)
			continue
		}
		missing[node] = map[string]bool{}
		for _, key := range lacks {
			missing[node][key] = true
		}
	}
	for _, key := range keys {
		m.repairOne(ctx, key, holders[key], func(node string) (lacks, known bool) { return missing[node][key], !silent[node] }, r)
	}
}

// repairOne makes the copies of one blob, unless another holder that has it comes before this node.
func (m *Mesh) repairOne(ctx context.Context, key string, holders []string, lacks func(node string) (lacks, known bool), r *Repaired) {
	for _, node := range holders {
		if node == m.Self {
			break
		}
		if lacking, known := lacks(node); known && !lacking {
			return
		}
	}
	asked := false
	for _, node := range holders {
		if lacking, known := lacks(node); node == m.Self || !known || !lacking || ctx.Err() != nil {
			continue
		}
		if !asked && m.keptBeyond(ctx, key) {
			return
		}
		asked = true
		limit, cancel := context.WithTimeout(ctx, time.Hour)
		err := m.copyTo(limit, node, key)
		cancel()
		if err != nil {
			r.Failed, r.Err = r.Failed+1, fmt.Errorf("node %s: %w", node, err)
			continue
		}
		r.Copied++
	}
}

// keptBeyond tells whether a blob needs no copies on nodes.
func (m *Mesh) keptBeyond(ctx context.Context, key string) bool {
	if m.Beyond == nil || m.Local.leased(key) {
		return false
	}
	keeps, err := m.Beyond.Keeps(ctx, key)
	return err == nil && keeps
}

// Scrub reads all local blobs once, slowly, and fetches damaged ones again. It returns how many were damaged, and of how many no other node has a whole
// copy.
func (m *Mesh) Scrub(ctx context.Context) (damaged, lost int, err error) {
	for key, err := range m.Local.Keys() {
		if err != nil {
			return damaged, lost, err
		}
		began := time.Now()
		r, size, err := m.Local.Open(ctx, key)
		switch {
		case err == nil:
			_ = r.Close()
		case ctx.Err() != nil:
			return damaged, lost, ctx.Err()
		case errors.Is(err, ErrNotFound):
		default:
			damaged++
			m.Log.Error("a blob is damaged on this node's disk", "blob", key, "error", err)
			if err := m.bring(ctx, key, err); err != nil {
				lost++
				m.Log.Error("no whole copy of a damaged blob was found", "blob", key, "error", err)
			}
		}
		if !clock.Pause(ctx, time.Duration(size)*time.Second/scrubRate-time.Since(began)) {
			return damaged, lost, ctx.Err()
		}
	}
	return damaged, lost, nil
}

// Missing gives the keys of which there is no blob here.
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
