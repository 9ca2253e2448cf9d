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
	// Schema4At is the result of UpgradedToSchema4At once the node supports a higher number.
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

// Supports reports whether the node supports a schema number.
func (m *Member) Supports(schema int) bool { return max(m.Schema, Baseline) >= schema }

// UpgradedToSchema4At returns when the node was upgraded from version 0.2.0 or earlier, or 0 if it
// was not. It may also be 0 if an older leader has recorded a later upgrade, but not for the node
// that was upgraded last.
func (m *Member) UpgradedToSchema4At() int64 {
	switch {
	case m.Schema > 4:
		return m.Schema4At
	case m.Schema == 4 && m.SchemaAt > m.JoinedAt:
		return m.SchemaAt
	}
	return 0
}

// ActualVersion returns the version of a node that reports a version and a schema number. It
// differs for four releases. 0.2.0 reports itself as 0.1.0, but is the first to support schema 3.
// 0.3.0, 0.4.0 and 0.5.0 have the suffix -dev, as do the development builds from other commits.
func ActualVersion(reported string, schema int) string {
	switch release, commit, _ := strings.Cut(reported, "+"); {
	case release == "0.1.0" && schema >= 3:
		return "0.2.0" + strings.TrimPrefix(reported, release)
	case release == "0.3.0-dev" && schema >= 4 && (commit == "" || strings.HasPrefix(commit, "e7d9da17")):
		return "0.3.0" + strings.TrimPrefix(reported, release)
	case release == "0.4.0-dev" && schema >= 5 && (commit == "" || strings.HasPrefix(commit, "f4ae0209")):
		return "0.4.0" + strings.TrimPrefix(reported, release)
	case release == "0.5.0-dev" && schema >= 6 && (commit == "" || strings.HasPrefix(commit, "f643f01f")):
		return "0.5.0" + strings.TrimPrefix(reported, release)
	}
	return reported
}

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
