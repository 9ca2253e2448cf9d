package state

import (
	"iter"
	"strings"
)

// runTables lists the tables whose rows belong to a run, each with its key prefix. It excludes the
// run's own row.
var runTables = []struct {
	table  Table
	prefix func(run string) string
}{
	{TableSteps, func(run string) string { return run + "\x00" }},
	{TableExecutions, func(run string) string { return run + "\x00" }},
	{TableInputs, func(run string) string { return run + "\x00" }},
	{TableCheckpoints, func(run string) string { return run + "\x00" }},
	{TableHistory, func(run string) string { return run + "\x00" }},
	{TableVariableLocks, func(run string) string { return run + "\x00" }},
	{TableVariableReads, func(run string) string { return run + "\x00" }},
	{TableEventWaiters, func(run string) string { return run + "\x00" }},
	{TableSentEvents, func(run string) string { return run + "\x00" }},
	{TableDependencies, func(run string) string { return run + ":" }}, // from here on, keys begin with an execution ID
	{TableStreams, func(run string) string { return run + ":" }},
	{TableChunks, func(run string) string { return run + ":" }},
	{TableGroups, func(run string) string { return run + ":" }},
	{TableHits, func(run string) string { return run + ":" }},
	{TableWaits, func(run string) string { return run + ":" }},
	{TablePersistedAssets, func(run string) string { return run + ":" }},
}

// RunRows walks all rows of a run, ending with the run's own row.
func (v *View) RunRows(run string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, t := range runTables {
			for r := range walk[Row](v, t.table, "id", t.prefix(run), "") {
				if !yield(r) {
					return
				}
			}
		}
		if r := v.Run(run); r != nil {
			yield(r)
		}
	}
}

// RowsOutsideRuns walks the rows that belong to no run, and the runs' own rows.
func (v *View) RowsOutsideRuns() iter.Seq[Row] {
	return func(yield func(Row) bool) {
		inRun := map[Table]bool{}
		for _, t := range runTables {
			inRun[t.table] = true
		}
		for _, s := range specs {
			if inRun[s.number] {
				continue
			}
			for r := range walk[Row](v, s.number, "id", "", "") {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// RunOf returns the ID of the run that a row belongs to, or "" if it belongs to none.
func RunOf(r Row) string {
	if run, ok := r.(*Run); ok {
		return run.ID
	}
	for _, t := range runTables {
		if t.table == r.table() {
			run, _, _ := strings.Cut(r.key(), t.prefix(""))
			return run
		}
	}
	return ""
}

// EncodeRow returns the effect that puts a row.
func EncodeRow(r Row) (Effect, error) {
	body, err := encodeSorted(r)
	return Effect{Table: r.table(), Row: body}, err
}

// EncodeRun returns the effects that put all rows of a run, ending with the run's own row, and
// their digest.
func EncodeRun(v *View, run string) (rows []Effect, digest uint64, err error) {
	for r := range v.RunRows(run) {
		effect, err := EncodeRow(r)
		if err != nil {
			return nil, 0, err
		}
		rows = append(rows, effect)
	}
	return rows, RowsDigest(rows), nil
}

// RowsDigest returns a digest for comparing sets of encoded rows.
func RowsDigest(rows []Effect) (digest uint64) {
	for _, e := range rows {
		digest ^= rowHash(e.Table, e.Row)
	}
	return digest
}

// LoadedDigest returns the RowsDigest of the bytes from which the rows of a run were decoded. It is
// meaningful only for rows that are committed, or were written by [Tx.Load].
func (v *View) LoadedDigest(run string) (digest uint64) {
	for r := range v.RunRows(run) {
		digest ^= r.common().hash
	}
	return digest
}

// Load puts an encoded row. The entry gets the same bytes, whichever version has encoded them.
func (t *Tx) Load(e Effect) error {
	r, err := e.row()
	if err != nil {
		return err
	}
	if t.loaded == nil {
		t.loaded = map[Row][]byte{}
	}
	t.loaded[r] = e.Row
	t.Put(r)
	return nil
}

// NewView returns a view of only the given rows.
func NewView(rows []Effect) (*View, error) {
	txn := newTrees()
	for _, e := range rows {
		r, err := e.row()
		if err != nil {
			return nil, err
		}
		txn.put(r)
	}
	return &View{txn: newReadTxn(txn.trees)}, nil
}

// WithFallback returns a view of v's rows that falls back to other for keys that v does not have.
// It is meant for lookups by key: an ordered walk of a whole table yields the rows of other last.
func (v *View) WithFallback(other *View) *View {
	combined := *v
	combined.fallback = other
	return &combined
}

// excludeOwnRows returns a yield function that skips the rows that v's own tables contain.
func (v *View) excludeOwnRows(t Table, yield func(Row) bool) func(Row) bool {
	return func(r Row) bool { return v.txn.get(t.tree("id"), r.key()) != nil || yield(r) }
}
