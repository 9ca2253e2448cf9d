package bind

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxDepth is the nesting limit of arguments. Each object becomes two levels, and Python decodes
// them recursively.
const maxDepth = 128

var (
	errNotJSON = errors.New("not JSON")
	errTooDeep = errors.New("nested too deeply")
)

// FromJSON converts a client's JSON to the form that executors read. Every object becomes
// {"type":"dict","items":[k,v,...]}, in the given order; the last duplicate key wins. Numbers and
// strings are copied byte for byte.
func FromJSON(text []byte) (Argument, error) {
	if !json.Valid(text) {
		return Argument{}, errNotJSON
	}
	w := wrapper{in: text}
	var out, sorted bytes.Buffer
	if err := w.value(&out, 0); err != nil || !w.unsorted {
		return Argument{given: text, Text: out.Bytes()}, err
	}
	w = wrapper{in: text, sort: true}
	err := w.value(&sorted, 0)
	return Argument{given: text, Text: out.Bytes(), Key: fmt.Sprintf("%x", sha256.Sum256(sorted.Bytes()))}, err
}

// Argument is an argument in the form that executors read.
type Argument struct {
	// Text is the JSON for executors, or nil if the value is in a blob.
	Text []byte
	// Key is the hash of Text with sorted dicts, as the Python package computes it, or "" if they are
	// already sorted.
	Key string
	// Extra has the other parts of the value: references, and from Python also a blob or a pickle.
	Extra state.Value

	given []byte  // the client's JSON, unless it came from Python
	typed *string // the string from a command line or form
}

// Typed returns an argument as typed on a command line. Its parameter determines what it means.
func Typed(text string) Argument { return Argument{typed: &text} }

// IsTyped reports whether the argument was made by [Typed] and is not bound yet.
func (a Argument) IsTyped() bool { return a.typed != nil }

// RunsCode tells whether reading the value can run code in Python: it has a pickle, or a fragment that Python reads with other modules.
func (a Argument) RunsCode() bool {
	return a.Extra.Exact != "" || slices.ContainsFunc(a.Extra.References, func(r state.Reference) bool { return r.Kind == "fragment" && r.Format != "bytes" })
}

// wrapper walks through JSON text that is known to be valid.
type wrapper struct {
	in       []byte
	at       int
	sort     bool // whether to sort objects
	unsorted bool // whether one was met that is not sorted
	// files says that objects which name a file become references.
	files      bool
	references []state.Reference
}

// next returns the next non-space character.
func (w *wrapper) next() byte {
	for strings.IndexByte(" \t\r\n", w.in[w.at]) >= 0 {
		w.at++
	}
	return w.in[w.at]
}

// take consumes and returns the next non-space character.
func (w *wrapper) take() byte {
	c := w.next()
	w.at++
	return c
}

func (w *wrapper) value(out *bytes.Buffer, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	switch w.next() {
	case '{':
		return w.object(out, depth)
	case '[':
		return w.array(out, depth)
	case '"':
		out.Write(w.text())
	default:
		start := w.at
		for w.at < len(w.in) && strings.IndexByte(",]} \t\r\n", w.in[w.at]) < 0 {
			w.at++
		}
		out.Write(w.in[start:w.at])
	}
	return nil
}

// text gives a string with its quotes, as it is written.
func (w *wrapper) text() []byte {
	w.next()
	start := w.at
	for w.at++; w.in[w.at] != '"'; w.at++ {
		if w.in[w.at] == '\\' {
			w.at++
		}
	}
	w.at++
	return w.in[start:w.at]
}

func (w *wrapper) array(out *bytes.Buffer, depth int) error {
	out.WriteByte(w.take())
	for first := true; w.next() != ']'; first = false {
		if !first {
			out.WriteByte(w.take()) // the comma
		}
		if err := w.value(out, depth+1); err != nil {
			return err
		}
	}
	out.WriteByte(w.take())
	return nil
}

// member is a member of an object. name is its decoded key, and key is the literal.
type member struct {
	name       string
	key, value []byte
}

func (w *wrapper) object(out *bytes.Buffer, depth int) error {
	var members []member
	places := map[string]int{}
	w.take() // {
	for w.next() != '}' {
		if w.next() == ',' {
			w.take()
			w.next()
		}
		key := w.text()
		w.take() // :
		var value bytes.Buffer
		if err := w.value(&value, depth+1); err != nil {
			return err
		}
		var name string
		if err := json.Unmarshal(key, &name); err != nil {
			return errNotJSON
		}
		if i, again := places[name]; again {
			members[i].value = value.Bytes()
			continue
		}
		places[name] = len(members)
		members = append(members, member{name, key, value.Bytes()})
	}
	w.take() // }
	if w.file(out, members) {
		return nil
	}
	byName := func(a, b member) int { return strings.Compare(a.name, b.name) }
	w.unsorted = w.unsorted || !slices.IsSortedFunc(members, byName)
	if w.sort {
		slices.SortFunc(members, byName)
	}
	out.WriteString(`{"type":"dict","items":[`)
	for i, m := range members {
		if i > 0 {
			out.WriteByte(',')
		}
		out.Write(m.key)
		out.WriteByte(',')
		out.Write(m.value)
	}
	out.WriteString(`]}`)
	return nil
}

// ValueOf converts a small JSON text to a value in the form that executors read.
func ValueOf(text []byte) (state.Value, error) {
	a, err := FromJSON(text)
	return state.Value{Data: a.Text, Key: a.Key}, err
}
