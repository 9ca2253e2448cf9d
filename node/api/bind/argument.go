package bind

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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
	if text[0] == '"' { // needs no conversion, and can be six times as large as a webhook's body
		return Argument{raw: text, Text: bytes.TrimSpace(text)}, nil
	}
	w := argumentEncoder{in: text}
	encoded, err := w.encode()
	if err != nil || !w.unsorted {
		return Argument{raw: text, Text: encoded}, err
	}
	hash := sha256.New()
	sorted := bufio.NewWriterSize(hash, sha256.BlockSize*8)
	w = argumentEncoder{in: text, sort: true}
	err = w.value(sorted, 0)
	_ = sorted.Flush() // writing to a hash cannot fail
	return Argument{raw: text, Text: encoded, Key: fmt.Sprintf("%x", hash.Sum(nil))}, err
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

// output is a buffer or a hash, so its methods cannot fail.
type output interface {
	io.Writer
	io.ByteWriter
	io.StringWriter
}

const (
	dictStart = `{"type":"dict","items":[`
	dictEnd   = `]}`
)

// encode converts the whole input. The result can be nine times as large, so it is allocated once.
func (w *argumentEncoder) encode() ([]byte, error) {
	objects := w.skip()
	w.pos = 0
	out := bytes.NewBuffer(make([]byte, 0, len(w.in)+objects*len(dictStart)))
	err := w.value(out, 0)
	return out.Bytes(), err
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

func (w *argumentEncoder) value(out output, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	switch w.peek() {
	case '{':
		return w.object(out, depth)
	case '[':
		return w.array(out, depth)
	}
	start := w.pos
	w.skip()
	out.Write(w.in[start:w.pos])
	return nil
}

// skip consumes a value, and returns the number of objects in it.
func (w *argumentEncoder) skip() (objects int) {
	if c := w.peek(); c != '{' && c != '[' && c != '"' {
		for w.pos < len(w.in) && strings.IndexByte(",]} \t\r\n", w.in[w.pos]) < 0 {
			w.pos++
		}
		return 0
	}
	for depth := 0; ; {
		switch w.in[w.pos] {
		case '"':
			w.rawString()
			w.pos-- // to the closing quote
		case '{':
			objects++
			depth++
		case '[':
			depth++
		case '}', ']':
			depth--
		}
		w.pos++
		if depth == 0 {
			return objects
		}
	}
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

func (w *argumentEncoder) array(out output, depth int) error {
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

// member is a member of an object. name is its decoded key, and key and value are positions in the
// input. It is small, because an object can have millions of members.
type member struct {
	name       string
	key, value int32
}

func byPosition(a, b member) int { return cmp.Compare(a.key, b.key) }

// members consumes an object, and returns its members by name. A duplicate key keeps its first
// position and gets its last value.
func (w *argumentEncoder) members() ([]member, error) {
	var all []member
	w.consume() // {
	for w.peek() != '}' {
		if w.peek() == ',' {
			w.consume()
		}
		key := w.pos
		name, ok := fields.Unquote(w.rawString())
		if !ok {
			return nil, errNotJSON
		}
		w.consume()               // :
		if len(all) == cap(all) { // append would grow a large slice in small steps, which leaves more garbage
			all = slices.Grow(all, len(all))
		}
		all = append(all, member{name, int32(key), int32(w.pos)})
		w.skip()
	}
	w.consume() // }
	slices.SortFunc(all, func(a, b member) int { return cmp.Or(strings.Compare(a.name, b.name), byPosition(a, b)) })
	unique := all[:0]
	for _, m := range all {
		if last := len(unique) - 1; last >= 0 && unique[last].name == m.name {
			unique[last].value = m.value
		} else {
			unique = append(unique, m)
		}
	}
	return unique, nil
}

func (w *argumentEncoder) object(out output, depth int) error {
	members, err := w.members()
	if err != nil {
		return err
	}
	end := w.pos
	defer func() { w.pos = end }()
	if w.file(out, members) {
		return nil
	}
	w.unsorted = w.unsorted || !slices.IsSortedFunc(members, byPosition)
	if !w.sort {
		slices.SortFunc(members, byPosition)
	}
	out.WriteString(dictStart)
	for i, m := range members {
		if i > 0 {
			out.WriteByte(',')
		}
		w.pos = int(m.key)
		out.Write(w.rawString())
		out.WriteByte(',')
		w.pos = int(m.value)
		if err := w.value(out, depth+1); err != nil {
			return err
		}
	}
	out.WriteString(dictEnd)
	return nil
}

// ValueOf converts a small JSON document to a value in the form that executors read.
func ValueOf(text []byte) (state.Value, error) {
	a, err := FromJSON(text)
	return state.Value{Data: a.Text, Key: a.Key}, err
}
