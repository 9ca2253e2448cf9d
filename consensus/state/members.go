package state

import "iter"

// Member is a node that the mesh has ever taken in. It stays, so that a removed id is never taken back.
type Member struct {
	rowCommon
	ID       string `codec:"id"`
	Name     string `codec:"n"`
	Removed  bool   `codec:"r,omitempty"`
	JoinedAt int64  `codec:"j"`
	// Version of the program that the node ran when it was last heard of, and the highest schema number that it supports.
	Version string `codec:"v,omitempty"`
	Schema  int    `codec:"s,omitempty"`
	// SchemaAt is the log time from which on Schema counts.
	SchemaAt int64 `codec:"sa,omitempty"`
	// AwaySince is when the leader noted that no node hears from it; 0 while one does.
	AwaySince int64 `codec:"a,omitempty"`
	// LeavingAt is when a person had it removed; the leader sets Removed once the mesh can do without it.
	LeavingAt int64 `codec:"l,omitempty"`
	// Destroyed says that a person knows its data to be lost, so that nothing waits for it.
	Destroyed bool `codec:"d,omitempty"`
}

// Supports tells whether the node understands a schema number.
func (m *Member) Supports(schema int) bool { return max(m.Schema, Baseline) >= schema }

func (*Member) table() Table  { return TableMembers }
func (m *Member) key() string { return m.ID }

// Member reads one, nil when there is none.
func (v *View) Member(id string) *Member { return one[*Member](v, TableMembers, "id", id) }

// Members walks all members by id.
func (v *View) Members() iter.Seq[*Member] { return walk[*Member](v, TableMembers, "id", "", "") }

// NodeName is the name of a node or worker, or its id if that is not known any more.
func (v *View) NodeName(id string) string {
	if m := v.Member(id); m != nil && m.Name != "" {
		return m.Name
	}
	for s := range v.SessionsByNode(id) { // a worker is no member
		if s.NodeName != "" {
			return s.NodeName
		}
	}
	return id
}
