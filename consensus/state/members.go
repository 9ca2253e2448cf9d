package state

import (
	"iter"
	"strings"
)

// Member is a node that has joined the mesh at some point. The row is kept, so that a removed ID is
// never readmitted.
type Member struct {
	rowCommon
	ID       string `codec:"id"`
	Name     string `codec:"n"`
	Removed  bool   `codec:"r,omitempty"`
	JoinedAt int64  `codec:"j"`
	// Version is the program version that the node last reported, and Schema the highest schema
	// number that it supports.
	Version string `codec:"v,omitempty"`
	Schema  int    `codec:"s,omitempty"`
	// SchemaAt is the log time from which Schema applies.
	SchemaAt int64 `codec:"sa,omitempty"`
	// Schema4At is when the node was upgraded from a version without SchemaLayouts, or 0 if it was
	// not. Package scheduler/migrate sets it.
	Schema4At int64 `codec:"~~4,omitempty"`
	// UnreachableSince is when the leader recorded that no node can reach the member, or 0 while it
	// is reachable.
	UnreachableSince int64 `codec:"a,omitempty"`
	// LeavingAt is when an operator requested its removal. The leader sets Removed once the mesh no
	// longer needs it.
	LeavingAt int64 `codec:"l,omitempty"`
	// RemovedAt is when Removed was set, or 0 if an older version has set it.
	RemovedAt int64 `codec:"~r,omitempty"`
	// Destroyed means that an operator has declared its data lost, so that nothing waits for it.
	Destroyed bool `codec:"d,omitempty"`
	// MemoryLimit is the memory that the node's own process may use, in bytes, or 0 if unknown.
	MemoryLimit int64 `codec:"~~~m,omitempty"`
}

// Supports reports whether the node's last reported version supports a schema number.
func (m *Member) Supports(schema int) bool { return m.Schema >= schema }

func (*Member) table() Table  { return TableMembers }
func (m *Member) key() string { return m.ID }

// Member returns the member with the given ID, or nil if there is none.
func (v *View) Member(id string) *Member { return getRow[*Member](v, TableMembers, "id", id) }

// Members walks all members by ID.
func (v *View) Members() iter.Seq[*Member] { return walk[*Member](v, TableMembers, "id", "", "") }

// NodeName returns the name of a node or worker, or its ID if the name is no longer known.
func (v *View) NodeName(id string) string {
	if m := v.Member(id); m != nil && m.Name != "" {
		return m.Name
	}
	for s := range v.SessionsByNode(id) { // a worker is not a member
		if s.NodeName != "" {
			return s.NodeName
		}
	}
	return NameFromID(id)
}

// NameFromID returns the name that follows the first dot in a worker's ID, which outlasts its
// session. It returns other IDs unchanged.
func NameFromID(id string) string {
	if _, name, found := strings.Cut(id, "."); found {
		return name
	}
	return id
}
