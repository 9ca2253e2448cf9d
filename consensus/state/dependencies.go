package state

import "iter"

// Dependency records that an execution waited for another execution, an input or a stream, or read
// an asset. It is written with the next entry, and nothing waits for that write.
type Dependency struct {
	rowCommon
	Execution string `codec:"e"`
	// On is the ID of the execution (contains colons), the stream (contains an underscore), the
	// input (contains a slash) or the asset (contains none of these).
	On string `codec:"o"`
	// BlobKey is the key of an asset's file list, which is kept as long as the row.
	BlobKey string `codec:"b,omitempty"`
}

func (*Dependency) table() Table  { return TableDependencies }
func (d *Dependency) key() string { return join(d.Execution, d.On) }

// HasDependency reports whether the dependency is recorded.
func (v *View) HasDependency(execution, on string) bool {
	return getRow[*Dependency](v, TableDependencies, "id", join(execution, on)) != nil
}

// Dependencies walks the dependencies of an execution.
func (v *View) Dependencies(e ExecutionID) iter.Seq[*Dependency] {
	return walk[*Dependency](v, TableDependencies, "id", join(e.String()), "")
}
