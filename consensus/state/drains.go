package state

import "iter"

// Drain says that a person keeps new work away from a machine. It goes by the name of the node or worker, so it outlasts a restart and a new id.
type Drain struct {
	rowCommon
	Name string `codec:"n"`
	// At is log time, milliseconds. By is the name of the person, "" if the client had none.
	At int64  `codec:"t"`
	By string `codec:"b,omitempty"`
}

func (*Drain) table() Table  { return TableDrains }
func (d *Drain) key() string { return d.Name }

// Drain reads that of a name, nil if it is not drained.
func (v *View) Drain(name string) *Drain { return one[*Drain](v, TableDrains, "id", name) }

// Drains walks all of them by name.
func (v *View) Drains() iter.Seq[*Drain] { return walk[*Drain](v, TableDrains, "id", "", "") }
