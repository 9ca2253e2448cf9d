package scheduler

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

// maxParams limits the number and range of the indexes in Params.
const maxParams = 100

// checkParams refuses indexes that are out of range for any call.
func checkParams(option string, p Params) error {
	if len(p.Indexes) > maxParams || slices.ContainsFunc(p.Indexes, func(i int) bool { return i < 0 || i >= maxParams }) {
		return refuse(CodeBadRequest, "%s: arguments must be selected by at most %d indexes from 0 to %d", option, maxParams, maxParams-1)
	}
	return nil
}

// argumentsKey returns the key of calls that may share a result: the hex SHA-256 of the namespace,
// version and selected arguments. A value is hashed by its content, regardless of where it is
// stored; a handle within it by its ID; and a fragment by its format, bytes and metadata.
func argumentsKey(namespace, version string, p Params, arguments []state.Value) string {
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
	references := v.References
	if n := len(references); v.Key != "" && n > 0 && references[n-1].Format == state.FormatValuePickle {
		references = references[:n-1] // the key covers the last reference, and equal values may be pickled in different ways
	}
	writeNumber(h, len(references))
	for _, r := range references {
		if r.Kind == state.KindAsset {
			r = state.Reference{Kind: r.Kind, ID: r.ID} // the other fields may not be set yet
		}
		writeString(h, r.Kind)
		writeString(h, r.ID)
		writeString(h, r.Format)
		writeString(h, r.BlobKey)
		writeString(h, string(r.Metadata))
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
