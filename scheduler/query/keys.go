package query

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"io"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Params selects arguments of a call.
type Params = state.Params

// ArgumentsKey returns the key of calls that may share a result: the hex SHA-256 of the namespace,
// version and selected arguments. A value is hashed by its content, regardless of where it is
// stored; a handle within it by its ID; and a fragment by its format, bytes and metadata. A
// fragment whose layout has a key is hashed as if it had been written without a layout.
func ArgumentsKey(namespace, version string, p Params, arguments []state.Value) string {
	h := sha256.New()
	writeString(h, namespace)
	writeString(h, version)
	if p.All {
		for i := range arguments {
			writeValue(h, &arguments[i])
		}
	}
	for _, i := range p.Indexes {
		if i < len(arguments) {
			writeValue(h, &arguments[i])
		} else {
			writeString(h, "absent")
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

func writeValue(h hash.Hash, v *state.Value) {
	content := cmp.Or(v.Key, v.BlobKey)
	if content == "" {
		sum := sha256.Sum256(v.Data)
		content = hex.EncodeToString(sum[:])
	}
	writeString(h, content)
	references, _ := v.SplitExtras()
	if n := len(references); v.Key != "" && n > 0 && references[n-1].Format == state.FormatValuePickle {
		references = references[:n-1] // the key covers the last reference, and equal values may be pickled in different ways
	}
	writeNumber(h, len(references))
	var parts []int
	for _, r := range references {
		parts = append(parts, writeReference(h, r)...)
	}
	if len(parts) > 0 {
		writeParts(h, v.References, parts)
	}
}

// writeReference hashes a reference, and returns the parts that remain to be hashed.
func writeReference(h hash.Hash, r state.Reference) (parts []int) {
	if r.Kind == state.KindAsset {
		r = state.Reference{Kind: r.Kind, ID: r.ID} // the other fields may not be set yet
	}
	layout, metadata := state.SplitLayout(r.Metadata)
	writeString(h, r.Kind)
	writeString(h, r.ID)
	writeString(h, r.Format)
	writeString(h, cmp.Or(layout.Key, r.BlobKey))
	writeString(h, string(metadata))
	if layout.Key != "" || len(layout.Parts) == 0 {
		return nil
	}
	writeString(h, "parts")
	writeNumber(h, len(layout.Parts))
	return layout.Parts
}

// writeParts hashes the references at the indexes in queue, and their parts, each only once. They
// are numbered in the order of their first use, because their indexes may depend on other arguments.
func writeParts(h hash.Hash, references []state.Reference, queue []int) {
	numbers := map[int]int{}
	for ; len(queue) > 0; queue = queue[1:] {
		i := queue[0]
		switch {
		case i < 0 || i >= len(references):
			writeNumber(h, -1)
		case numbers[i] > 0:
			writeNumber(h, numbers[i])
		default:
			numbers[i] = len(numbers) + 1
			writeNumber(h, 0)
			queue = append(queue, writeReference(h, references[i])...)
		}
	}
}

// writeString writes a length-prefixed string, so that distinct lists of strings have distinct
// encodings.
func writeString(h io.Writer, s string) {
	writeNumber(h, len(s))
	_, _ = io.WriteString(h, s)
}

func writeNumber(h io.Writer, n int) {
	_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(n)))
}

// A value may have two keys. The regular key can differ between processes, but every version
// computes it. The canonical key is stable, but older data lacks it.
// Steps and inputs are therefore stored under their regular keys, which every version
// can look up, and the canonical key is an alias.

func HasCanonical(v state.Value) bool { return v.Canonical != "" }

// Canonical returns the values in a form that ArgumentsKey identifies by their canonical keys.
// Local keys are used only if local is set.
func Canonical(values []state.Value, local bool) []state.Value {
	if !slices.ContainsFunc(values, HasCanonical) {
		return values
	}
	values = slices.Clone(values)
	for i, v := range values {
		if HasCanonical(v) && (local || !v.Local) {
			key, _ := state.SplitCanonical(v.Canonical)
			values[i] = state.Value{Key: "canonical " + key}
		}
	}
	return values
}
