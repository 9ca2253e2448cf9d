package state

import "iter"

// Drain records that an operator is keeping new work off a machine. It is keyed by the name of the
// node or worker, so it survives a restart and a new ID.
type Drain struct {
	rowCommon
	Name string `codec:"n"`
	// At is the log time in milliseconds. By is the name of the user, or "" if the client had no
	// name.
	At int64  `codec:"t"`
	By string `codec:"b,omitempty"`
}

func (*Drain) table() Table  { return TableDrains }
func (d *Drain) key() string { return d.Name }

// Drain returns the drain for a name, or nil if it is not drained.
func (v *View) Drain(name string) *Drain { return getRow[*Drain](v, TableDrains, "id", name) }

// Drains walks all drains by name.
func (v *View) Drains() iter.Seq[*Drain] { return walk[*Drain](v, TableDrains, "id", "", "") }
