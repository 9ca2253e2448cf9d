package state

import "slices"

// ExpiredKey replaces the key of a blob that retention has removed from a run. The rest of the
// value stays, so that it can be displayed, and every reader gets an error from the blob store.
// It is "expired" in hexadecimal, padded with zeros.
const ExpiredKey = "6578706972656400000000000000000000000000000000000000000000000000"

// Expired reports whether retention has removed a part of the value. v may be nil.
func (v *Value) Expired() bool {
	return v != nil && (v.BlobKey == ExpiredKey || v.Sealed.Expired() ||
		slices.ContainsFunc(v.References, func(r Reference) bool { return r.BlobKey == ExpiredKey }))
}

// Decode returns a new copy of the row that the effect puts.
func (e Effect) Decode() (Row, error) { return e.row() }
