package membership

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// UnreachableAfter is how long, in milliseconds, a node must be out of contact with all other nodes
// before the leader marks it as unreachable.
const UnreachableAfter = 60_000

// RecordMember records that a node is a member of the mesh, with its current name, its supported
// schema, and whether it is unreachable.
type RecordMember struct {
	ID, Name string
	// Version is the node's program version, and Schema the highest schema number that it supports.
	Version string
	Schema  int
	// MemoryLimit is as in state.Member.
	MemoryLimit int64 `codec:",omitempty"`
	// Away reports that the node is unreachable from all other nodes. The other fields are then
	// ignored.
	Away bool
}

func (r *RecordMember) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Member(r.ID)
	if old == nil {
		d.Put(&state.Member{ID: r.ID, Name: r.Name, JoinedAt: d.Now, Version: r.Version, Schema: r.Schema, SchemaAt: d.SchemaSince(r.Schema), MemoryLimit: r.MemoryLimit})
		return core.NoResponse{}, nil
	}
	if old.Removed {
		return core.NoResponse{}, core.Refuse(core.CodeFenced,
			"node %s was removed from the mesh: a removed ID cannot rejoin", r.ID)
	}
	m := *old
	if r.Away {
		if m.UnreachableSince == 0 {
			m.UnreachableSince = d.Now
			d.Put(&m)
		}
		return core.NoResponse{}, nil
	}
	if m.Schema != r.Schema {
		m.Schema = r.Schema
		m.SchemaAt = d.Now
	}
	m.Name, m.Version, m.MemoryLimit, m.UnreachableSince = r.Name, r.Version, r.MemoryLimit, 0
	d.RecordUpgrade(old, &m)
	if m.Name != old.Name || m.Version != old.Version || m.Schema != old.Schema || m.MemoryLimit != old.MemoryLimit || m.UnreachableSince != old.UnreachableSince {
		d.Put(&m)
	}
	return core.NoResponse{}, nil
}

// RetireMember records that an operator has requested the removal of a node. The node gets no new
// work, and leaves once the mesh no longer needs it. Repeating the request is safe, and a repeat
// may add Off or Destroyed.
type RetireMember struct {
	ID string
	// Off declares that the machine is powered off, so nothing runs on it. Destroyed also declares
	// that its data is lost.
	Off, Destroyed bool
}

func (r *RetireMember) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Member(r.ID)
	if old == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "node %s has never been a member of the mesh", r.ID)
	}
	if old.Removed {
		return core.NoResponse{}, nil
	}
	m := *old
	if m.LeavingAt == 0 {
		m.LeavingAt = d.Now
	}
	m.Destroyed = m.Destroyed || r.Destroyed
	if m.LeavingAt != old.LeavingAt || m.Destroyed != old.Destroyed {
		d.Put(&m)
	}
	if r.Off || r.Destroyed {
		loseNode(d, r.ID, "node "+m.Name+" was removed from the mesh: its machine is off")
	}
	return core.NoResponse{}, nil
}

// KeepMember cancels a removal that has not completed. It is idempotent.
type KeepMember struct {
	ID string
}

func (r *KeepMember) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Member(r.ID)
	if old == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "node %s has never been a member of the mesh", r.ID)
	}
	if old.Removed {
		e := core.Refuse(core.CodeBadRequest, "node %s has already left the mesh", old.Name)
		e.Hint = "to reuse its machine, start it with an empty data directory and --join"
		return core.NoResponse{}, e
	}
	if old.LeavingAt > 0 {
		m := *old
		m.LeavingAt, m.Destroyed = 0, false
		d.Put(&m)
	}
	return core.NoResponse{}, nil
}

// loseNode fences all sessions of a node.
func loseNode(d *core.Decision, id, reason string) {
	for _, s := range slices.Collect(d.SessionsByNode(id)) {
		d.LoseSession(s, reason)
	}
}

// RemoveMember records that a node ID has been permanently removed, along with everything that ran
// on the node. It is idempotent.
type RemoveMember struct {
	ID string
	// Retired restricts the removal to a node that is still marked for retirement.
	Retired bool
}

func (r *RemoveMember) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Member(r.ID)
	if old == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "node %s has never been a member of the mesh", r.ID)
	}
	if !old.Removed && (old.LeavingAt > 0 || !r.Retired) {
		m := *old
		m.Removed, m.RemovedAt = true, d.Now
		d.Put(&m)
		loseNode(d, r.ID, "node "+m.Name+" was removed from the mesh")
		reassignSchedules(d, r.ID, m.Name)
	}
	return core.NoResponse{}, nil
}

// reassignSchedules moves the schedules of a removed node to the node that has, or will have, its
// name: the same machine with a new state, or its successor.
func reassignSchedules(d *core.Decision, id, name string) {
	for old := range d.AllSchedules() {
		values := old.Plan.Requires["node"]
		i := slices.Index(values, id)
		if i < 0 {
			continue
		}
		s := *old
		s.Plan.Requires = maps.Clone(old.Plan.Requires)
		s.Plan.Requires["node"] = slices.Clone(values)
		s.Plan.Requires["node"][i] = query.NodeTag(name)
		d.Put(&s)
	}
}
