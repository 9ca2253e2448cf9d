package state

import "iter"

// Rows walks all rows of all tables.
func (v *View) Rows() iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, s := range specs {
			for r := range walk[Row](v, s.number, "id", "", "") {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// RowsNotIn walks the rows that another view of the same store lacks, or has in another version.
// If other is nil, it walks all rows.
func (v *View) RowsNotIn(other *View) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, s := range specs {
			index := s.number.tree("id")
			current, old := v.txn.trees[index], newTree()
			if other != nil && other.txn.trees[index] != nil {
				old = other.txn.trees[index]
			}
			if current != nil && current != old && !walkChanged(current, old, yield) {
				return
			}
		}
	}
}

// walkChanged yields the rows of current that are not in old. It returns false once yield does.
func walkChanged(current, old *tree, yield func(Row) bool) (more bool) {
	cursor := asBTree(old).Iter()
	defer cursor.Release()
	valid, more := cursor.First(), true
	current.Scan(func(e entry) bool {
		for valid && cursor.Item().row != e.row && cursor.Item().key < e.key {
			valid = cursor.Next()
		}
		if valid && cursor.Item().row == e.row {
			valid = cursor.Next()
		} else {
			more = yield(e.row)
		}
		return more
	})
	return more
}
