package diff

import (
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
)

// node is a part of a value, from its JSON or from a pickle.
type node struct {
	kind    kind
	text    string // the content of a scalar, or the class of an object
	members []member

	source *state.Value // nil inside a pickle
	json   any

	load func() *node // set for a fragment; it returns nil if that cannot be read
	blob string       // the key of a fragment without parts
}

type kind uint8

const (
	kindScalar kind = iota
	kindString
	kindList
	kindTuple
	kindSet
	kindDict
	kindObject
)

type member struct {
	id    string // matches it with a member of the other value
	step  string // its part of a path, or "" if it has no name
	key   string // its key in a dict
	value *node
}

func (n *node) resolve() *node {
	if n.load != nil {
		return n.load()
	}
	return n
}

// visible returns the node as a value for previews, which is empty if users cannot see it.
func (n *node) visible() state.Value {
	if n == nil || n.source == nil {
		return state.Value{}
	}
	data, _ := json.Marshal(n.json) // it was decoded from JSON
	return state.Value{Data: data, References: n.source.References}
}

// identity matches dict keys and set elements: scalars by their content, and others by position.
func (n *node) identity(index int) string {
	if n.kind > kindString || n.load != nil || len(n.text) > 256 { // each use of a key copies it
		return fmt.Sprint("\x00at", index)
	}
	if n.kind == kindScalar {
		return "\x00" + n.text
	}
	return n.text
}

// addItems adds the elements of a list, tuple or set.
func (n *node) addItems(items ...*node) *node {
	for _, item := range items {
		step := fmt.Sprintf("[%d]", len(n.members))
		m := member{id: step, step: step, value: item}
		if n.kind == kindSet { // its order is arbitrary, so only scalars are compared
			m = member{id: item.identity(0), value: item}
			if item.kind > kindString || item.load != nil {
				continue
			}
		}
		n.members = append(n.members, m)
	}
	return n
}

// fieldName matches the keys of pickled dicts that are shown. Others may be data, such as tokens.
var fieldName = regexp.MustCompile(`^[A-Za-z_-]{1,30}\d?$`)

// addPairs adds alternating keys and values.
func (n *node) addPairs(items []*node) *node {
	for ; len(items) >= 2; items = items[2:] {
		key, step := items[0], "[…]"
		if key.kind == kindString && fieldName.MatchString(key.text) {
			step = `["` + key.text + `"]`
		} else if key.source != nil {
			step = "[" + preview.Scalar(new(key.visible())) + "]"
		}
		n.members = append(n.members, member{id: key.identity(len(n.members)), step: step, key: key.text, value: items[1]})
	}
	return n
}
