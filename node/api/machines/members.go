package machines

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// Values of the optional "action" field in the body of /api/remove_node.
const (
	removalStatus = "look"   // only report progress
	removalCancel = "cancel" // keep the node
)

// RemoveNode starts the removal of a node or reports its progress. The intent is stored in the
// member table, so one request is enough.
func RemoveNode(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RemoveNodeRequest) (*apitype.Removal, error) {
	destroyed, action := req.Destroyed, req.Action
	if action != "" && action != removalStatus && action != removalCancel {
		b.Invalid("action", removalStatus+" or "+removalCancel)
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	m, err := findMember(snap.View, req.Node)
	if err != nil {
		return nil, err
	}
	doc := s.Nodes.List(ctx)
	i := slices.IndexFunc(doc.Nodes, func(n apitype.Node) bool { return n.ID == m.ID })
	notLeaving := m.LeavingAt == 0 && !m.Removed
	switch {
	case action == removalCancel:
		if _, err := s.DecideAsCaller(w, r, &membership.KeepMember{ID: m.ID}); err != nil {
			return nil, err
		}
		notLeaving = true
	case action == "" && !m.Removed && (notLeaving || destroyed && !m.Destroyed):
		if err := checkRemoval(snap.View, m, destroyed && i >= 0 && doc.Nodes[i].State != "gone"); err != nil {
			return nil, err
		}
		poweredOff := i < 0 || doc.Nodes[i].State == "gone" // removing an unreachable node asserts that its machine is off
		if _, err := s.DecideAsCaller(w, r, &membership.RetireMember{ID: m.ID, Off: poweredOff, Destroyed: destroyed}); err != nil {
			return nil, err
		}
		notLeaving = false
	}
	out := apitype.Removal{ID: m.ID, Name: m.Name, Stays: notLeaving, Survives: doc.Survives, Standing: doc.Standing}
	inMesh := i >= 0 && doc.Nodes[i].Role != "none"
	if out.Removed = m.Removed && !inMesh; !out.Removed && !notLeaving && i >= 0 {
		out.WaitsFor = doc.Nodes[i].Leaving
	}
	return &out, nil
}

// checkRemoval refuses a removal that could never finish, and a false claim that the node is
// destroyed.
func checkRemoval(v *state.View, m *state.Member, aliveButDestroyed bool) error {
	if aliveButDestroyed {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "node " + fields.Quote(m.Name) + " is responding, so it is not destroyed",
			Hint: "remove it without declaring it destroyed: data stored only on that node is copied first"}
	}
	for other := range v.Members() {
		if other.ID != m.ID && !other.Removed && other.LeavingAt == 0 {
			return nil
		}
	}
	return &apitype.Error{Code: core.CodeBadRequest, Message: "no other node would be left in the mesh",
		Hint: "start another node with --join first; to shut down the mesh, stop its nodes"}
}

// NameReuseWindow is how long a name stays ambiguous after a node is removed and a new node takes
// the same name.
const NameReuseWindow = time.Hour

// findMember looks up a node by id or name. It returns an error if the name is ambiguous because
// several nodes have used it.
func findMember(v *state.View, idOrName string) (*state.Member, error) {
	if m := v.Member(idOrName); m != nil {
		return m, nil
	}
	var current, removed []*state.Member
	for m := range v.Members() {
		switch {
		case m.Name != idOrName:
		case m.Removed:
			removed = append(removed, m)
		default:
			current = append(current, m)
		}
	}
	slices.SortFunc(removed, func(a, b *state.Member) int { return int(b.LeavingAt - a.LeavingAt) })
	switch {
	case len(current) > 1:
		return nil, ambiguousNodeError(fmt.Sprintf("%d nodes are named %s", len(current), fields.Quote(idOrName)), current)
	case len(current) == 1 && len(removed) > 0 && v.Time()-removed[0].LeavingAt < NameReuseWindow.Milliseconds():
		return nil, ambiguousNodeError("a node named "+fields.Quote(idOrName)+" was removed recently, and another node now has that name", current)
	case len(current) == 1:
		return current[0], nil
	case len(removed) > 0:
		return removed[0], nil
	}
	return nil, &apitype.Error{Code: core.CodeNotFound, Message: "no node is named " + fields.Quote(idOrName), Hint: "'coflux nodes' lists the nodes"}
}

func ambiguousNodeError(message string, candidates []*state.Member) error {
	var ids []string
	for _, m := range candidates {
		id := m.ID
		if m.UnreachableSince > 0 {
			id += " (unreachable since " + time.UnixMilli(m.UnreachableSince).UTC().Format("2006-01-02 15:04 MST") + ")"
		}
		ids = append(ids, id)
	}
	return &apitype.Error{Code: apitype.CodeAmbiguousNode, Message: message + ": " + strings.Join(ids, ", "), Hint: "specify the node by its id"}
}
