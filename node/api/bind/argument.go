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
	"github.com/coflux-mesh/coflux/node/internal/fields"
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
	w := argumentEncoder{in: text}
	var out, sorted bytes.Buffer
	if err := w.value(&out, 0); err != nil || !w.unsorted {
		return Argument{raw: text, Text: out.Bytes()}, err
	}
	w = argumentEncoder{in: text, sort: true}
	err := w.value(&sorted, 0)
	return Argument{raw: text, Text: out.Bytes(), Key: fmt.Sprintf("%x", sha256.Sum256(sorted.Bytes()))}, err
}

// Argument is an argument in the form that executors read.
type Argument struct {
	// Text is the JSON for executors, or nil if the value is in a blob.
	Text []byte
	// Key is the hash of Text with sorted dicts, as the Python package computes it, or "" if they
	// are already sorted.
	Key string
	// Extra holds the other parts of the value: references and, from Python, also a blob or a
	// pickle.
	Extra state.Value

	raw   []byte  // the client's JSON, unless it came from Python
	typed *string // the string from a command line or form
}

// Typed returns an argument for a raw string entered on a command line. The parameter's type
// determines how it is parsed.
func Typed(text string) Argument { return Argument{typed: &text} }

// IsTyped reports whether the argument was created by [Typed] and is not bound yet.
func (a Argument) IsTyped() bool { return a.typed != nil }

// RunsCode reports whether deserializing the value can run code in Python: it contains a pickle, or
// a fragment that Python decodes with other modules.
func (a Argument) RunsCode() bool {
	return a.Extra.Pickle != "" || slices.ContainsFunc(a.Extra.References, func(r state.Reference) bool { return r.Kind == "fragment" && r.Format != "bytes" })
}

// argumentEncoder converts JSON that is known to be valid to the executor format.
type argumentEncoder struct {
	in       []byte
	pos      int
	sort     bool // whether to sort objects
	unsorted bool // whether an unsorted object was found
	// files enables converting objects that name a file into references.
	files      bool
	references []state.Reference
}

// peek returns the next non-space character.
func (w *argumentEncoder) peek() byte {
	for strings.IndexByte(" \t\r\n", w.in[w.pos]) >= 0 {
		w.pos++
	}
	return w.in[w.pos]
}

// consume consumes and returns the next non-space character.
func (w *argumentEncoder) consume() byte {
	c := w.peek()
	w.pos++
	return c
}

func (w *argumentEncoder) value(out *bytes.Buffer, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	switch w.peek() {
	case '{':
		return w.object(out, depth)
	case '[':
		return w.array(out, depth)
	case '"':
		out.Write(w.rawString())
	default:
		start := w.pos
		for w.pos < len(w.in) && strings.IndexByte(",]} \t\r\n", w.in[w.pos]) < 0 {
			w.pos++
		}
		out.Write(w.in[start:w.pos])
	}
	return nil
}

// rawString consumes a JSON string and returns it verbatim, including its quotes.
func (w *argumentEncoder) rawString() []byte {
	w.peek()
	start := w.pos
	for w.pos++; w.in[w.pos] != '"'; w.pos++ {
		if w.in[w.pos] == '\\' {
			w.pos++
		}
	}
	w.pos++
	return w.in[start:w.pos]
}

func (w *argumentEncoder) array(out *bytes.Buffer, depth int) error {
	out.WriteByte(w.consume())
	for first := true; w.peek() != ']'; first = false {
		if !first {
			out.WriteByte(w.consume()) // the comma
		}
		if err := w.value(out, depth+1); err != nil {
			return err
		}
	}
	out.WriteByte(w.consume())
	return nil
}

// member is a member of an object. name is its decoded key, and key is the literal.
type member struct {
	name       string
	key, value []byte
}

func (w *argumentEncoder) object(out *bytes.Buffer, depth int) error {
	var members []member
	indexes := map[string]int{}
	w.consume() // {
	for w.peek() != '}' {
		if w.peek() == ',' {
			w.consume()
			w.peek()
		}
		key := w.rawString()
		w.consume() // :
		var value bytes.Buffer
		if err := w.value(&value, depth+1); err != nil {
			return err
		}
		name, ok := fields.Unquote(key)
		if !ok {
			return errNotJSON
		}
		if i, duplicate := indexes[name]; duplicate {
			members[i].value = value.Bytes()
			continue
		}
		indexes[name] = len(members)
		members = append(members, member{name, key, value.Bytes()})
	}
	w.consume() // }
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

// ValueOf converts a small JSON document to a value in the form that executors read.
func ValueOf(text []byte) (state.Value, error) {
	a, err := FromJSON(text)
	return state.Value{Data: a.Text, Key: a.Key}, err
}
