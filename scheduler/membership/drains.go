package membership

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// DrainNode stops a node or worker from accepting new work, or ends the drain. It is idempotent.
type DrainNode struct {
	// Node is the machine's name or ID.
	Node string
	// Back ends the drain (undrains the node).
	Back bool
}

func (r *DrainNode) Decide(d *core.Decision) (core.NoResponse, error) {
	name, err := resolveMachineName(d, r.Node)
	if err != nil {
		return core.NoResponse{}, err
	}
	switch old := d.Drain(name); {
	case r.Back && old != nil:
		d.Delete(old)
	case !r.Back && old == nil:
		d.Put(&state.Drain{Name: name, At: d.Now, By: d.Author()})
	default:
		return core.NoResponse{}, nil
	}
	for _, old := range slices.Collect(d.Sessions()) {
		if old.NodeName == name && old.OpenOrDrained() {
			d.PutOpen(*old)
		}
	}
	return core.NoResponse{}, nil
}

// resolveMachineName returns the name of the node or worker with the given name or ID.
func resolveMachineName(d *core.Decision, nameOrID string) (string, error) {
	if d.Drain(nameOrID) != nil {
		return nameOrID, nil // it may have left the mesh since
	}
	var names []string
	for m := range d.Members() {
		if m.Removed {
			continue
		}
		if m.ID == nameOrID {
			return m.Name, nil
		}
		names = append(names, m.Name)
	}
	for s := range d.Sessions() {
		names = append(names, s.NodeName)
	}
	if slices.Contains(names, nameOrID) {
		return nameOrID, nil
	}
	slices.Sort(names)
	return "", core.Refuse(core.CodeNotFound, "node or worker %q does not exist; available: %s", nameOrID, strings.Join(slices.Compact(names), ", "))
}
