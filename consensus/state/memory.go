package state

import "reflect"

// The estimated memory of an index entry with its key, and of the maps and small allocations of a
// row. TestMemoryEstimate in the scheduler compares the estimate with the heap.
const indexEntryBytes, rowOverheadBytes = 130, 100

// MemoryBytes estimates the memory of the committed tables, in constant time.
func (v *View) MemoryBytes() int64 {
	total := v.txn.rowBytes
	for _, t := range v.txn.trees {
		if t != nil {
			total += int64(t.Len()) * indexEntryBytes
		}
	}
	return total
}

// rowMemory estimates the memory of a row, which may be nil.
func rowMemory(r Row) int64 {
	if r == nil {
		return 0
	}
	return int64(reflect.TypeOf(r).Elem().Size()) + r.common().size + rowOverheadBytes
}

// RowCount returns the number of rows in a table, in constant time.
func (v *View) RowCount(t Table) int {
	if rows := v.txn.trees[t.tree("id")]; rows != nil {
		return rows.Len()
	}
	return 0
}
