package diff

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxBytes and maxNodes limit how much of each value is read.
const maxBytes, maxNodes = 16 << 20, 250_000

// reader converts a stored value to nodes.
type reader struct {
	value     state.Value
	blobPath  func(key string) (string, error)
	fragments map[int]*node // by the index of their reference
	bytesLeft int64
	nodesLeft int
}

func newReader(v state.Value, blobPath func(string) (string, error)) *reader {
	return &reader{value: v, blobPath: blobPath, fragments: map[int]*node{}, bytesLeft: maxBytes, nodesLeft: maxNodes}
}

// read returns the content of a blob, or nil if it is too large or unavailable.
func (r *reader) read(key string, size int64) []byte {
	if size > r.bytesLeft {
		return nil
	}
	r.bytesLeft -= size
	path, err := r.blobPath(key)
	if err != nil {
		return nil
	}
	data, _ := os.ReadFile(path)
	return data
}

// root returns the value's JSON, or nil.
func (r *reader) root() *node {
	data := r.value.Data
	if r.value.BlobKey != "" {
		data = r.read(r.value.BlobKey, r.value.Size)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var decoded any
	if bytes.Count(data, []byte(","))+bytes.Count(data, []byte("[")) > maxNodes || decoder.Decode(&decoded) != nil {
		return nil
	}
	return r.fromJSON(decoded)
}

// exact returns the pickle that holds what the value's JSON omits, or nil.
func (r *reader) exact() *node {
	if own, _ := r.value.SplitExtras(); len(own) > 0 && own[len(own)-1].Format == state.FormatValuePickle {
		return r.reference(len(own) - 1)
	}
	data, _ := base64.StdEncoding.DecodeString(r.value.Pickle)
	return r.parsePickle(data, nil)
}

func (r *reader) fromJSON(data any) *node {
	n := &node{}
	switch data := data.(type) {
	case string:
		n.kind, n.text = kindString, data
	case []any:
		n.kind = kindList
		n.addItems(r.fromList(data)...)
	case map[string]any:
		n = r.fromWrapper(data)
	case json.Number:
		n.text = data.String()
		if f, err := data.Float64(); err == nil && strings.ContainsAny(n.text, ".eE") {
			n.text = formatFloat(f)
		}
	default:
		n.text = fmt.Sprint(data)
	}
	n.source, n.json = &r.value, data
	return n
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'e', -1, 64) }

func (r *reader) fromList(items []any) (nodes []*node) {
	for _, item := range items {
		nodes = append(nodes, r.fromJSON(item))
	}
	return nodes
}

func (r *reader) fromWrapper(data map[string]any) *node {
	items, _ := data["items"].([]any)
	switch data["type"] {
	case "dict":
		return (&node{kind: kindDict}).addPairs(r.fromList(items))
	case "tuple":
		return (&node{kind: kindTuple}).addItems(r.fromList(items)...)
	case "set":
		return (&node{kind: kindSet}).addItems(r.fromList(items)...)
	case "ref":
		index, _ := strconv.Atoi(fmt.Sprint(data["index"]))
		return r.reference(index)
	}
	return &node{text: fmt.Sprint(data)}
}

func (r *reader) reference(index int) *node {
	if index < 0 || index >= len(r.value.References) {
		return &node{load: func() *node { return nil }}
	}
	ref := r.value.References[index]
	if ref.BlobKey == "" {
		return &node{text: ref.ID}
	}
	if ref.Format != "pickle" && ref.Format != state.FormatValuePickle {
		return &node{text: ref.BlobKey}
	}
	n, parts := &node{}, ref.Layout().Parts
	if len(parts) == 0 {
		n.blob = ref.BlobKey
	}
	n.load = func() *node {
		if _, ok := r.fragments[index]; !ok {
			r.fragments[index] = r.parsePickle(r.read(ref.BlobKey, ref.Size), parts)
		}
		return r.fragments[index]
	}
	return n
}
