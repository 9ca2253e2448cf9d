package state

import (
	"iter"
	"sort"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Pack is a blob of finished runs of one workspace whose rows have been moved out of the tables.
type Pack struct {
	rowCommon
	ID        string `codec:"id"`
	Workspace string `codec:"w"`
	// BlobKey and Size describe the file (node/storage/archive defines its format). BlobKey is
	// empty if all its runs were removed.
	BlobKey string `codec:"k,omitempty"`
	Size    int64  `codec:"s,omitempty"`
	// First and Last are the creation times of its oldest and newest runs, as log times in
	// milliseconds.
	First int64 `codec:"f"`
	Last  int64 `codec:"l"`
	// Runs are the IDs of the runs that are in the pack and not in the tables, sorted and
	// newline-terminated. The file may contain more.
	Runs string `codec:"r,omitempty"`
	// Removed lists, in the same format, the runs that retention has removed from the pack, until
	// they are forgotten (runids.go).
	Removed string `codec:"x,omitempty"`
	// Targets are the workflows of its runs, as `module/target`, sorted. It is empty if there are
	// too many to list.
	Targets []string `codec:"t,omitempty"`
	// RefsKey is the key of a blob listing the blobs referenced by the pack's runs, or "" if there
	// are none.
	RefsKey string `codec:"b,omitempty"`
}

func (*Pack) table() Table  { return TablePacks }
func (p *Pack) key() string { return p.ID }

// Has reports whether the run should be read from the pack.
func (p *Pack) Has(run string) bool { return hasLine(p.Runs, run) }

// HasRemoved reports whether the run was in the pack and has been removed.
func (p *Pack) HasRemoved(run string) bool { return hasLine(p.Removed, run) }

// RunIDs walks the IDs of the runs that should be read from the pack.
func (p *Pack) RunIDs() iter.Seq[string] { return strings.FieldsSeq(p.Runs) }

// RemovedRuns returns the IDs of the runs that have been removed from the pack.
func (p *Pack) RemovedRuns() []string { return strings.Fields(p.Removed) }

// Count returns the number of runs that should be read from the pack.
func (p *Pack) Count() int { return strings.Count(p.Runs, "\n") }

// RemovedCount returns the number of runs in Removed.
func (p *Pack) RemovedCount() int { return strings.Count(p.Removed, "\n") }

// hasLine reports whether text, whose lines are sorted, contains line.
func hasLine(text, line string) bool {
	i := sort.Search(len(text), func(i int) bool { return lineAt(text, i) >= line })
	return i < len(text) && lineAt(text, i) == line
}

// lineAt returns the line of text that contains offset i.
func lineAt(text string, i int) string {
	start := strings.LastIndexByte(text[:i], '\n') + 1
	return text[start : start+strings.IndexByte(text[start:], '\n')]
}

// JoinIDs returns the IDs sorted, deduplicated and newline-terminated.
func JoinIDs(ids ...string) string {
	sort.Strings(ids)
	var b strings.Builder
	for i, id := range ids {
		if i == 0 || id != ids[i-1] {
			b.WriteString(id)
			b.WriteByte('\n')
		}
	}
	return b.String()
}

// Pack returns the pack with the given ID, or nil if there is none.
func (v *View) Pack(id string) *Pack { return getRow[*Pack](v, TablePacks, "id", id) }

// Packs walks all packs.
func (v *View) Packs() iter.Seq[*Pack] { return walk[*Pack](v, TablePacks, "id", "", "") }

// AnyPack returns an arbitrary pack, or nil if there is none.
func (v *View) AnyPack() *Pack { return firstRow[*Pack](v, TablePacks, "id", "") }

// PacksByWorkspace walks the packs of a workspace, starting with the one that has the newest run.
func (v *View) PacksByWorkspace(workspace string) iter.Seq[*Pack] {
	return walkBack[*Pack](v, TablePacks, "last", join(workspace), 0, "")
}

// PackByRun returns the pack that contains a run, or contained it before it was removed, or nil if
// there is none.
func (v *View) PackByRun(run string) *Pack {
	id, known := v.packed.find(run)
	if !known {
		return nil
	}
	if p := v.Pack(id); p != nil && (p.Has(run) || p.HasRemoved(run)) {
		return p
	}
	for p := range v.Packs() { // the run has moved, before or after this view
		if p.Has(run) || p.HasRemoved(run) {
			return p
		}
	}
	return nil
}

// CachedValue is the value of a packed execution that later calls with its cache key may reuse.
type CachedValue struct {
	rowCommon
	Workspace string `codec:"w"`
	Key       string `codec:"k"`
	// Execution produced the value. CreatedAt and CompletedAt are its log times in milliseconds.
	Execution   string `codec:"e"`
	CreatedAt   int64  `codec:"c"`
	CompletedAt int64  `codec:"o"`
	Value       Value  `codec:"v"`
	// Sources are the targets that have contributed to the value, or nil if they are unknown.
	Sources []CacheSource `codec:"~s,omitempty"`
	// Code and Inputs are as in Execution. An older version has stored neither.
	Code   string       `codec:"~~c,omitempty"`
	Inputs *CacheInputs `codec:"~~i,omitempty"`
}

func (*CachedValue) table() Table  { return TableCachedValues }
func (k *CachedValue) key() string { return join(k.Workspace, k.Key) + be8(k.CreatedAt) + k.Execution }

// CachedValues walks the values that are kept for a cache key in a workspace, newest first.
func (v *View) CachedValues(workspace, key string) iter.Seq[*CachedValue] {
	return walkBack[*CachedValue](v, TableCachedValues, "id", join(workspace, key), 0, "")
}

// WorkspaceCachedValues walks the cached values of a workspace.
func (v *View) WorkspaceCachedValues(workspace string) iter.Seq[*CachedValue] {
	return walk[*CachedValue](v, TableCachedValues, "id", join(workspace), "")
}

// OldestCachedValues walks the cached values, oldest first.
func (v *View) OldestCachedValues() iter.Seq[*CachedValue] {
	return walk[*CachedValue](v, TableCachedValues, "age", "", "")
}

// packIndex maps packed runs to packs. It is only a hint, which is verified against the rows of a
// view. It is derived from the packs table and is not part of the state. It drops no entry,
// because older views may need it, so the store replaces it once it is mostly stale. A stale entry,
// for a run that has moved or was forgotten, costs a scan.
type packIndex struct {
	// retained and removed count the IDs in the committed packs. Only Apply and Restore use them.
	retained, removed int

	mu    sync.RWMutex // guards the fields below
	packs []string
	free  []int32          // slots in packs whose pack was deleted
	slots map[string]int32 // slot in packs, by pack ID
	runs  map[uint64]int32 // slot of the pack, by hash of the run ID
}

func newPackIndex() *packIndex {
	return &packIndex{slots: map[string]int32{}, runs: map[uint64]int32{}}
}

func (x *packIndex) find(run string) (pack string, known bool) {
	if x == nil {
		return "", false
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if i, ok := x.runs[xxhash.Sum64String(run)]; ok {
		return x.packs[i], true
	}
	return "", false
}

func (x *packIndex) add(p *Pack) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	i, ok := x.slots[p.ID]
	if !ok {
		if n := len(x.free); n > 0 {
			i, x.free = x.free[n-1], x.free[:n-1]
			x.packs[i] = p.ID
		} else {
			i = int32(len(x.packs))
			x.packs = append(x.packs, p.ID)
		}
		x.slots[p.ID] = i
	}
	for _, text := range []string{p.Runs, p.Removed} {
		for run := range strings.FieldsSeq(text) {
			x.runs[xxhash.Sum64String(run)] = i
		}
	}
}

// drop frees the slot of a deleted pack for reuse, since packs are merged continually.
func (x *packIndex) drop(pack string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i, ok := x.slots[pack]; ok {
		delete(x.slots, pack)
		x.packs[i] = ""
		x.free = append(x.free, i)
	}
}

// count records that a committed row has replaced another. Either may be nil.
func (x *packIndex) count(old, row Row) {
	if p, ok := old.(*Pack); ok {
		x.retained, x.removed = x.retained-p.Count(), x.removed-p.RemovedCount()
	}
	if p, ok := row.(*Pack); ok {
		x.retained, x.removed = x.retained+p.Count(), x.removed+p.RemovedCount()
	}
}

// isMostlyStale reports whether the index should be rebuilt. It waits while many IDs are about to be
// forgotten, as after an upgrade, because a rebuild delays the next entry.
func (x *packIndex) isMostlyStale() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.runs) > 2*(x.retained+x.removed) && x.removed <= MaxDeletedRunIDs
}

// indexPacks builds the pack index of a state.
func indexPacks(txn *txn) *packIndex {
	x := newPackIndex()
	for p := range (&View{txn: txn}).Packs() {
		x.count(nil, p)
	}
	x.runs = make(map[uint64]int32, x.retained+x.removed)
	for p := range (&View{txn: txn}).Packs() {
		x.add(p)
	}
	return x
}

// RunWorkspace returns the workspace of a run, packed or not, or "" if the run is unknown.
func (v *View) RunWorkspace(run string) string {
	if r := v.Run(run); r != nil {
		return r.Workspace
	}
	if p := v.PackByRun(run); p != nil {
		return p.Workspace
	}
	return ""
}
