package state

import (
	"slices"
	"strings"
)

// Holds is the serializer's report of what a value needs at any depth, including inside pickles and
// blobs. It may repeat the value's References.
type Holds struct {
	// IDs has the IDs of assets, of single files (FileID), and of the runs that own its handles and
	// streams. A stored report may also have "?", which names nothing.
	IDs []string `codec:"i,omitempty"`
}

// maxHeldIDs and maxHeldIDBytes limit the size of a report in a row.
const maxHeldIDs, maxHeldIDBytes = 128, 32

// NewHolds returns the report with the given IDs. It returns nil if ids is nil or too large, so that
// the value is scanned instead.
func NewHolds(ids []string) *Holds {
	if ids == nil || len(ids) > maxHeldIDs || slices.ContainsFunc(ids, func(id string) bool { return len(id) > maxHeldIDBytes }) {
		return nil
	}
	return &Holds{IDs: ids}
}

// HeldIDs returns the IDs in the value's report, or nil if it has none.
func (v *Value) HeldIDs() []string {
	if v.Holds == nil {
		return nil
	}
	return v.Holds.IDs
}

// IsRunID reports whether an ID in a report is that of a run.
func IsRunID(id string) bool { return strings.HasPrefix(id, "R") }

// FileID returns the ID by which a report names an entry of an asset, which has only a blob key.
func FileID(blobKey string) string { return "F" + blobKey[:min(len(blobKey), maxHeldIDBytes-1)] }
