package state

import (
	"slices"
	"sync"
	"unsafe"
)

// copyMu serializes the copying of trees, which several goroutines may attempt at once. Concurrent
// reads are safe.
var copyMu sync.Mutex

// txn reads the trees of all indexes, by number (tables.go), and modifies its own copies of them.
// Once the copies are visible to other readers they must not be modified.
type txn struct {
	trees []*tree // nil for an index without rows
	// owned marks the trees that are private to this transaction and not being iterated. It is nil
	// for a read-only transaction.
	owned   []bool
	tracked *changes // changes since begin; nil if not needed
	touched *[]topic // topics changed so far; nil if not needed
	// rowBytes is the sum of rowMemory over the committed rows.
	rowBytes int64
}

// newReadTxn returns a read-only transaction.
func newReadTxn(trees []*tree) *txn { return &txn{trees: trees} }

// newWriteTxn returns a transaction that modifies copies of the trees.
func newWriteTxn(trees []*tree) *txn {
	copied := make([]*tree, len(trees))
	copy(copied, trees)
	return &txn{trees: copied, owned: make([]bool, len(trees))}
}

// indexKey is a row's key in an index. ok is false if the row is not in the index.
type indexKey struct {
	key string
	ok  bool
}

// indexKeys returns the keys of a row, all backed by one string. Keys are the most numerous objects
// in memory, and each separate string is one more for the garbage collector to scan.
func (s *spec) indexKeys(r Row) (keys [maxIndexes]indexKey) {
	keys[0] = indexKey{r.key(), true}
	size := len(keys[0].key)
	for i, ix := range s.indexes {
		keys[1+i].key, keys[1+i].ok = ix.key(r)
		size += len(keys[1+i].key)
	}
	all := make([]byte, 0, size)
	for _, k := range keys[:1+len(s.indexes)] {
		all = append(all, k.key...)
	}
	backing := unsafe.String(unsafe.SliceData(all), len(all)) // all is never modified again
	for i := range keys[:1+len(s.indexes)] {
		n := len(keys[i].key)
		keys[i].key, backing = backing[:n], backing[n:]
	}
	return keys
}

// get returns the row at a key, or nil if there is none.
func (t *txn) get(index int, key string) Row {
	tr := t.trees[index]
	if tr == nil {
		return nil
	}
	e, _ := tr.Get(entry{key: key})
	return e.row
}

// treeForWalk returns a tree to iterate over, or nil if it is empty. The iteration does not see
// later changes.
func (t *txn) treeForWalk(index int) *tree {
	if t.owned != nil {
		t.owned[index] = false
	}
	return t.trees[index]
}

// treeForWrite returns a tree that may be modified.
func (t *txn) treeForWrite(index int) *tree {
	switch {
	case t.trees[index] == nil:
		t.trees[index] = newTree()
	case !t.owned[index]:
		copyMu.Lock()
		t.trees[index] = t.trees[index].Copy()
		copyMu.Unlock()
	}
	t.owned[index] = true
	return t.trees[index]
}

// put inserts a row into all of its indexes, and returns the row with the same key that it
// replaces, or nil.
func (t *txn) put(r Row) (old Row) {
	s := tableRegistry.byNumber[r.table()]
	keys := s.indexKeys(r)
	previous := t.set(s.firstTree, keys[0].key, r)
	for i, ix := range s.indexes {
		if previous != nil {
			if oldKey, wasIndexed := ix.key(previous); wasIndexed && (!keys[1+i].ok || oldKey != keys[1+i].key) {
				t.unset(s.firstTree+1+i, oldKey)
			}
		}
		if keys[1+i].ok {
			t.set(s.firstTree+1+i, keys[1+i].key, r)
		}
	}
	t.tracked.record(r, previous, r)
	return previous
}

// set inserts a row into one index and returns the row that it replaces.
func (t *txn) set(index int, key string, r Row) (old Row) {
	if t.touched != nil {
		*t.touched = append(*t.touched, keyTopic(index, key))
	}
	previous, _ := t.treeForWrite(index).Set(entry{key, r})
	t.tracked.recordUndo(index, key, previous.row)
	return previous.row
}

func (t *txn) unset(index int, key string) (old Row) {
	if t.touched != nil {
		*t.touched = append(*t.touched, keyTopic(index, key))
	}
	previous, _ := t.treeForWrite(index).Delete(entry{key: key})
	t.tracked.recordUndo(index, key, previous.row)
	return previous.row
}

// begin starts tracking changes.
func (t *txn) begin() { t.tracked = &changes{indexByRow: map[rowID]int{}} }

// undo rolls back the changes made since begin.
func (t *txn) undo() {
	for _, rec := range slices.Backward(t.tracked.undoLog) {
		if rec.before == nil {
			t.treeForWrite(rec.index).Delete(entry{key: rec.key})
		} else {
			t.treeForWrite(rec.index).Set(entry{rec.key, rec.before})
		}
	}
}

// remove removes a row from all of its indexes and reports whether it existed.
func (t *txn) remove(r Row) bool {
	s := tableRegistry.byNumber[r.table()]
	if t.get(s.firstTree, r.key()) == nil {
		return false
	}
	previous := t.unset(s.firstTree, r.key())
	for i, ix := range s.indexes {
		if oldKey, wasIndexed := ix.key(previous); wasIndexed {
			t.unset(s.firstTree+1+i, oldKey)
		}
	}
	t.tracked.record(r, previous, nil)
	return true
}

// change is a change to one row. before is nil for a new row, and after is nil for a deleted one.
type change struct{ before, after Row }

// changes holds the row changes of a transaction, ordered by when each row was last changed, and an
// undo log of the index entries, in order.
type changes struct {
	indexByRow map[rowID]int
	list       []change
	undoLog    []undoRecord
}

// undoRecord records the row that was previously at a key of an index, or nil for none.
type undoRecord struct {
	index  int
	key    string
	before Row
}

func (c *changes) recordUndo(index int, key string, before Row) {
	if c != nil {
		c.undoLog = append(c.undoLog, undoRecord{index, key, before})
	}
}

// record records a change to a row.
func (c *changes) record(r, before, after Row) {
	if c == nil {
		return
	}
	id := rowID{r.table(), r.key()}
	if i, seen := c.indexByRow[id]; seen {
		before, c.list[i] = c.list[i].before, change{}
	}
	c.indexByRow[id] = len(c.list)
	c.list = append(c.list, change{before, after})
}
