// Package diff finds the fields in which two stored values differ, including those of pickled objects.
//
// Pickles are not redacted, and hold what their classes hide from repr(), such as a SecretStr. So
// this package reports only the names in them, and never their values.
package diff

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
)

// maxFields is the number of differences to report, and maxDepth the nesting to search.
const maxFields, maxDepth = 4, 100

// A comparison ends when it has read workBudget bytes, counting memberCost for each member. A small
// pickle can refer to one large object many times.
const workBudget, memberCost = 256 << 20, 64

// Field is a place in which two values differ.
type Field struct {
	// Path is in Python's syntax, such as `[0].parts["time"]`, or "" for the whole value.
	Path string
	// Before and Now are previews. They are equal if the difference cannot be shown.
	Before, Now string
}

// Fields returns the first differences between two values. It skips what is too large or cannot be
// read, so it may find none. blobPath returns the local path of a blob.
func Fields(before, now state.Value, blobPath func(key string) (string, error)) []Field {
	a, b := newReader(before, blobPath), newReader(now, blobPath)
	c := comparison{seen: map[[2]*node]bool{}}
	if c.compare(a.root(), b.root(), position{}); len(c.fields) == 0 {
		c.compare(a.exact(), b.exact(), position{})
	}
	return c.fields
}

type comparison struct {
	fields []Field
	work   int
	seen   map[[2]*node]bool // pickles may have cycles
}

// position is a place in both values.
type position struct {
	path     string
	depth    int
	isOpaque bool // it is inside an object's implementation, so the path ends at that object
}

func (p position) child(step string) position {
	if !p.isOpaque {
		p.path += step
	}
	p.isOpaque = p.isOpaque || step == "" || strings.HasPrefix(step, "._")
	p.depth++
	return p
}

func (c *comparison) compare(x, y *node, at position) {
	if x == nil || y == nil || len(c.fields) == maxFields || at.depth > maxDepth || len(c.seen) > maxNodes || c.work > workBudget || x.blob != "" && x.blob == y.blob {
		return
	}
	a, b := x.resolve(), y.resolve()
	if a == nil || b == nil || c.seen[[2]*node{a, b}] {
		return
	}
	if (a.source == nil) != (b.source == nil) && (a.kind == kindObject || b.kind == kindObject) {
		return // an object's JSON and its pickle have different structures
	}
	if c.work += cost(a) + cost(b); c.work > workBudget {
		return
	}
	if a.kind != b.kind || a.text != b.text {
		c.add(at, x, y)
		return
	}
	if len(a.members)+len(b.members) == 0 {
		return
	}
	c.seen[[2]*node{a, b}] = true
	others := map[string]*node{}
	for _, m := range b.members {
		others[m.id] = m.value
	}
	for _, m := range a.members {
		if other, ok := others[m.id]; ok {
			c.compare(m.value, other, at.child(m.step))
			delete(others, m.id)
		} else {
			c.addMissing(at, m, m.value, nil)
		}
	}
	for _, m := range b.members {
		if _, ok := others[m.id]; ok {
			c.addMissing(at, m, nil, m.value)
		}
	}
}

func cost(n *node) int {
	total := len(n.text)
	for _, m := range n.members {
		total += memberCost + len(m.id)
	}
	return total
}

// addMissing reports a member that only one of the values has.
func (c *comparison) addMissing(at position, m member, a, b *node) {
	if at.isOpaque || m.step == "" {
		a, b = nil, nil
	}
	c.add(at.child(m.step), a, b)
}

func (c *comparison) add(at position, a, b *node) {
	if n := len(c.fields); n == maxFields || n > 0 && c.fields[n-1].Path == at.path {
		return
	}
	f := Field{Path: at.path}
	f.Before, f.Now = preview.Difference(a.visible(), b.visible())
	if a == nil {
		f.Before = "missing"
	}
	if b == nil {
		f.Now = "missing"
	}
	c.fields = append(c.fields, f)
}
