package state

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Layout describes how a fragment relates to the other references of its value. It is the last
// member of the fragment's metadata, named "layout". It comes from user code, so its indexes may be
// out of range or form cycles.
type Layout struct {
	// Parts are the indexes of the references that are the out-of-band buffers of this pickle.
	Parts []int `json:"parts"`
	// Key is the blob key that the fragment would have without parts, or "" if it is unknown.
	Key string `json:"key"`
	// Extra marks a reference that the value would not have without layouts. Extras come last, do
	// not count in keys by themselves, and are not shown to users.
	Extra bool `json:"extra"`
	// Graph marks the extra that holds the pickle of the whole value.
	Graph bool `json:"graph"`
	// Shared means that the graph also holds other arguments, with which this one shares objects.
	Shared bool `json:"shared"`
	// Mapped marks the memory of an array.
	Mapped bool `json:"mapped"`
}

// SplitLayout returns the layout in a fragment's metadata, and the metadata as it would have been
// written without it. If there is no valid layout, it returns the zero Layout and metadata.
func SplitLayout(metadata []byte) (Layout, []byte) {
	if !bytes.Contains(metadata, []byte(`"layout"`)) {
		return Layout{}, metadata
	}
	d := json.NewDecoder(bytes.NewReader(metadata))
	if open, _ := d.Token(); open != json.Delim('{') {
		return Layout{}, metadata
	}
	for d.More() {
		start := d.InputOffset()
		name, err := d.Token()
		var member json.RawMessage
		if err != nil || d.Decode(&member) != nil {
			break
		}
		var layout Layout
		if name == "layout" && !d.More() && member[0] == '{' && json.Unmarshal(member, &layout) == nil {
			return layout, append(metadata[:start:start], '}')
		}
	}
	return Layout{}, metadata
}

// Layout returns the layout of a fragment, or the zero Layout if it has none.
func (r Reference) Layout() Layout {
	layout, _ := SplitLayout(r.Metadata)
	return layout
}

// SplitExtras returns the references that the value would have without layouts, and the extras.
func (v *Value) SplitExtras() (own, extras []Reference) {
	n := len(v.References)
	for n > 0 && v.References[n-1].Layout().Extra {
		n--
	}
	return v.References[:n:n], v.References[n:]
}

// SharesObjects reports whether an argument shares objects with other arguments of its call.
func (v *Value) SharesObjects() bool {
	return len(v.References) > 0 && v.References[len(v.References)-1].Layout().Shared
}

// SizeWithParts returns the size of the fragment at an index, plus that of its direct and indirect
// parts, each counted once. describe returns the size and metadata of a reference.
func SizeWithParts[R any](references []R, index int, describe func(R) (size int64, metadata []byte)) (total int64) {
	seen := map[int]bool{}
	for queue := []int{index}; len(queue) > 0; queue = queue[1:] {
		if i := queue[0]; i >= 0 && i < len(references) && !seen[i] {
			seen[i] = true
			size, metadata := describe(references[i])
			layout, _ := SplitLayout(metadata)
			total, queue = total+size, append(queue, layout.Parts...)
		}
	}
	return total
}

// MigratedPrefix starts the second part of a canonical key if it covers the values of new fields.
const MigratedPrefix = "migrated-"

// SplitCanonical returns the two parts of a Value.Canonical, which a space separates. The optional
// second one is a hash of the fields or field names that the first omits, and only caches use it.
func SplitCanonical(canonical string) (key, fields string) {
	canonical, _, _ = strings.Cut(canonical, codeKeyPrefix)
	key, fields, _ = strings.Cut(canonical, " ")
	return key, fields
}

// codeKeyPrefix starts the last part of a Value.Canonical if the value contains sent code.
const codeKeyPrefix = " code-"

// CanonicalCodeKey returns the key of a value without the positions of its code, or "" if it has
// no code. It goes with SentCode.CacheDigest.
func CanonicalCodeKey(canonical string) string {
	_, key, _ := strings.Cut(canonical, codeKeyPrefix)
	return key
}
