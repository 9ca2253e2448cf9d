package api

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

// maxDepth is how deeply arguments from outside may be nested: each object becomes two levels, and Python reads them
// recursively.
const maxDepth = 128

var (
	errNotJSON = errors.New("not JSON")
	errTooDeep = errors.New("nested too deeply")
)

// wrap turns JSON text from outside into the form that executors speak: every object becomes
// {"type":"dict","items":[k,v,...]} with its keys in the given order, of equal keys the last value. The text of numbers and
// strings stays as it is.
func wrap(text []byte) (argument, error) {
	if !json.Valid(text) {
		return argument{}, errNotJSON
	}
	w := wrapper{in: text}
	var out, sorted bytes.Buffer
	if err := w.value(&out, 0); err != nil || !w.unsorted {
		return argument{given: text, text: out.Bytes()}, err
	}
	w = wrapper{in: text, sort: true}
	err := w.value(&sorted, 0)
	return argument{given: text, text: out.Bytes(), key: fmt.Sprintf("%x", sha256.Sum256(sorted.Bytes()))}, err
}

// argument is an argument in the form of executors. The key is that of the same text with sorted dicts, as the Python package
// makes it, or "" if they are sorted. Beside the text of one from Python there may be more, or a blob instead of it.
type argument struct {
	given  []byte // the JSON from outside, unless it came in the form of executors
	text   []byte
	key    string
	beside state.Value
	typed  *string // as on a command line; meant makes JSON of it
}

func (a argument) isTyped() bool { return a.typed != nil }

// runsCode tells whether reading the value can run code in Python: it has a pickle, or a fragment that Python reads with other modules.
func (a argument) runsCode() bool {
	return a.beside.Exact != "" || slices.ContainsFunc(a.beside.References, func(r state.Reference) bool { return r.Kind == "fragment" && r.Format != "bytes" })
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

// next gives the next character that is no space.
func (w *wrapper) next() byte {
	for strings.IndexByte(" \t\r\n", w.in[w.at]) >= 0 {
		w.at++
	}
	return w.in[w.at]
}

// take gives the next character that is no space and steps over it.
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

// member is one pair of an object; name is the key as it compares, key as it is written.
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
		if place, again := places[name]; again {
			members[place].value = value.Bytes()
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

// Argument makes an argument of a small JSON text, in the form of executors.
func Argument(text []byte) (state.Value, error) {
	a, err := wrap(text)
	return state.Value{Data: a.text, Key: a.key}, err
}
