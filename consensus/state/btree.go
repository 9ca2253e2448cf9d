package state

import "github.com/tidwall/btree"

// entry is a row with its key in an index.
type entry struct {
	key string
	row Row
}

// tree is one index of one table. Copying a tree is free, because its nodes are copy-on-write.
//
// It is not an alias, and no signature of its methods names a type of btree. Otherwise, every package
// that uses a View would compile all methods of BTreeG again.
type tree btree.BTreeG[entry]

// degree is half the maximum number of entries in a node. Larger nodes use less memory, and smaller
// ones are cheaper to change.
const degree = 16

func newTree() *tree {
	options := btree.Options{Degree: degree, NoLocks: true}
	return (*tree)(btree.NewBTreeGOptions(func(a, b entry) bool { return a.key < b.key }, options))
}

func asBTree(t *tree) *btree.BTreeG[entry] { return (*btree.BTreeG[entry])(t) }

// These methods forward to BTreeG.

func (t *tree) Len() int                                   { return asBTree(t).Len() }
func (t *tree) Copy() *tree                                { return (*tree)(asBTree(t).Copy()) }
func (t *tree) Get(e entry) (entry, bool)                  { return asBTree(t).Get(e) }
func (t *tree) Set(e entry) (entry, bool)                  { return asBTree(t).Set(e) }
func (t *tree) Delete(e entry) (entry, bool)               { return asBTree(t).Delete(e) }
func (t *tree) Scan(yield func(entry) bool)                { asBTree(t).Scan(yield) }
func (t *tree) Ascend(from entry, yield func(entry) bool)  { asBTree(t).Ascend(from, yield) }
func (t *tree) Descend(from entry, yield func(entry) bool) { asBTree(t).Descend(from, yield) }
