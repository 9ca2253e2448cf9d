package state

import (
	"iter"
	"strings"
)

// View reads the state as of one index. It is a plain pointer into immutable trees, so it is cheap
// to create, never changes, and is safe for concurrent readers.
type View struct {
	txn *txn
	// watch records what is read, for Changed. It is nil if the view is not watching.
	watch   *Watch
	watches *watches // nil if watching is not supported
	// runChanges is nil unless the view is of a store.
	runChanges *runChanges
	// packed locates packed runs. It is nil if not needed.
	packed *packIndex
	// fallback provides additional rows (see WithFallback), or is nil.
	fallback *View
}

// Index returns the index of the last effects entry that the view contains.
func (v *View) Index() uint64 { return v.Meta().Index }

// Time returns the view's log time in milliseconds.
func (v *View) Time() int64 { return v.Meta().Time }

// Watching returns a copy of the view that records what is read through it. Use Changed to wait for
// a change.
func (v *View) Watching() *View {
	watching := *v
	watching.watch = &Watch{v.watches, v.Index(), map[topic]bool{}}
	return &watching
}

// unwatched returns a copy of the view that does not record what is read through it.
func (v *View) unwatched() *View {
	plain := *v
	plain.watch = nil
	return &plain
}

// Changed returns a Watch that fires once anything read through a Watching view has changed.
func (v *View) Changed() *Watch { return v.watch }

// The generic functions below only convert types, and leave the work to methods of View. They are
// compiled again in every package that inlines an accessor, and their closures once for each call.

func getRow[T Row](v *View, t Table, index, key string) T { return as[T](v.row(t, index, key)) }

func (v *View) row(t Table, index, key string) Row {
	n := t.tree(index)
	v.watch.add(keyTopic(n, key))
	r := v.txn.get(n, key)
	if r == nil && v.fallback != nil {
		return v.fallback.row(t, index, key)
	}
	return r
}

// as converts r to T, returning the zero value if r is nil.
func as[T Row](r Row) (row T) {
	if r != nil {
		row = r.(T)
	}
	return row
}

func firstRow[T Row](v *View, t Table, index, prefix string) (row T) {
	for r := range walk[T](v, t, index, prefix, "") {
		return r
	}
	return row
}

func lastRow[T Row](v *View, t Table, index, prefix string) (row T) {
	for r := range descend[T](v, t, index, prefix, prefix+"\xff") {
		return r
	}
	return row
}

// walk iterates over the rows whose index key starts with prefix, starting at the key from ("" = at
// the first).
func walk[T Row](v *View, t Table, index, prefix, from string) iter.Seq[T] {
	return func(yield func(T) bool) {
		v.ascendRows(t, index, prefix, from, func(r Row) bool { return yield(r.(T)) })
	}
}

func (v *View) ascendRows(t Table, index, prefix, from string, yield func(Row) bool) {
	n := t.tree(index)
	more := true
	v.watch.add(prefixTopic(n, prefix))
	if tr := v.txn.treeForWalk(n); tr != nil {
		tr.Ascend(entry{key: max(prefix, from)}, func(e entry) bool {
			if !strings.HasPrefix(e.key, prefix) {
				return false
			}
			more = yield(e.row)
			return more
		})
	}
	if more && v.fallback != nil {
		v.fallback.ascendRows(t, index, prefix, from, v.excludeOwnRows(t, yield))
	}
}

// walkBack iterates backward over the rows of an index whose keys are prefix + be8(number) + id,
// starting below (before, id). If before is 0, it starts at the end.
func walkBack[T Row](v *View, t Table, index, prefix string, before int64, id string) iter.Seq[T] {
	bound := prefix + "\xff"
	if before > 0 {
		bound = prefix + be8(before) + id
	}
	return descend[T](v, t, index, prefix, bound)
}

// descend iterates backward over the rows whose index key starts with prefix, starting with the
// first key less than upperBound. The part of a key after a prefix never begins with 0xff, because
// it is a string or a non-negative number.
func descend[T Row](v *View, t Table, index, prefix, upperBound string) iter.Seq[T] {
	return func(yield func(T) bool) {
		v.descendRows(t, index, prefix, upperBound, func(r Row) bool { return yield(r.(T)) })
	}
}

func (v *View) descendRows(t Table, index, prefix, upperBound string, yield func(Row) bool) {
	n := t.tree(index)
	more := true
	v.watch.add(prefixTopic(n, prefix))
	if tr := v.txn.treeForWalk(n); tr != nil {
		tr.Descend(entry{key: upperBound}, func(e entry) bool {
			if e.key == upperBound {
				return true
			}
			if !strings.HasPrefix(e.key, prefix) {
				return false
			}
			more = yield(e.row)
			return more
		})
	}
	if more && v.fallback != nil {
		v.fallback.descendRows(t, index, prefix, upperBound, v.excludeOwnRows(t, yield))
	}
}
