package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// sharedNode is a node whose first workspace is w, and which also serves a and b. Each session has the name
// of its workspace.
type sharedNode struct {
	*rig.Rig
	slots      int
	needs      state.Amounts
	workspaces map[string]string
}

func newSharedNode(t *testing.T, slots int, needs state.Amounts) *sharedNode {
	n := &sharedNode{Rig: rig.New(t), slots: slots, needs: needs, workspaces: map[string]string{}}
	for _, name := range []string{"w", "a", "b"} {
		n.workspaces[name] = n.NewWorkspace("p", name, "")
		n.OK(n.openRequest(name, name, "1"))
	}
	return n
}

func (n *sharedNode) openRequest(session, workspace, boot string) *sessions.OpenSession {
	open := rig.OpenRequest(session, "N", boot)
	open.Workspace = workspace
	open.Slots = n.slots
	open.Schema = state.Supported.MaxSchema()
	open.Resources = state.Amounts{state.ResourceGPU: 2 * state.AmountUnit}
	open.Targets = []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Resources: n.needs}}
	if workspace != "w" {
		open.WorkspaceID = n.workspaces[workspace]
		open.Slots = max(n.slots/2, 1)
		open.NodeSlots = n.slots
	}
	return open
}

// place submits a run in each of the workspaces, then connects the sessions. It returns the runs' executions.
func (n *sharedNode) place(workspaces string) (ids []string) {
	for name := range strings.FieldsSeq(workspaces) {
		n.Now++
		ids = append(ids, n.OK(rig.SubmitRun(n.workspaces[name], n.Now)).ExecutionID)
	}
	for name, id := range n.workspaces {
		n.MarkReady(name, id)
	}
	n.Step()
	return ids
}

func (n *sharedNode) started(ids []string) (first, others int) {
	for _, id := range ids {
		switch n.Execution(id).Session {
		case "":
		case "w":
			first++
		default:
			others++
		}
	}
	return first, others
}

func TestSecondarySessions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ workspace, boot, remaining string }{
		{"w", "1", "ab"},
		{"a", "1", "wb"},
		{"w", "2", ""},
		{"a", "2", "w"}, // its successor returns the calls that it has not received
	} {
		n := newSharedNode(t, 4, nil)
		n.OK(n.openRequest("new", c.workspace, c.boot))
		remaining := ""
		for _, session := range []string{"w", "a", "b"} {
			if n.SessionState(session) == "open" {
				remaining += session
			}
		}
		if remaining != c.remaining {
			t.Errorf(
				"after a session for %s in boot %s, %q are open, want %q",
				c.workspace,
				c.boot,
				remaining,
				c.remaining,
			)
		}
	}
	n := newSharedNode(t, 4, nil)
	n.OK(&workspaces.ArchiveWorkspace{Workspace: n.workspaces["a"]})
	n.NewWorkspace("p", "a", "")
	n.Refused(core.CodeNotFound, n.openRequest("late", "a", "1"))
}

func TestSecondarySessionsShareSlots(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		slots         int
		runs          string
		first, others int
	}{
		{4, "a a b b", 0, 2},
		{5, "a a b b w w w w", 3, 2},
		{4, "w w w w w", 4, 0},
		{1, "a b", 0, 1},
		{1, "a b w", 1, 0},
	} {
		n := newSharedNode(t, c.slots, nil)
		if first, others := n.started(n.place(c.runs)); first != c.first || others != c.others {
			t.Errorf("%+v: the first workspace has started %d runs, and the others %d", c, first, others)
		}
	}
}

// After a failover, the sessions of a node connect one by one.
func TestSlotsOfDisconnectedSiblingStayInUse(t *testing.T) {
	t.Parallel()
	n := newSharedNode(t, 2, nil)
	n.place("w w")
	delete(n.Soft.Sessions, "w")
	id := n.OK(rig.SubmitRun(n.workspaces["a"], n.Now)).ExecutionID
	if session := n.Execution(id).Session; session != "" {
		t.Errorf("a third run was placed on %s", session)
	}
}

func TestSecondarySessionsShareGPUs(t *testing.T) {
	t.Parallel()
	n := newSharedNode(t, 8, state.Amounts{state.ResourceGPU: state.AmountUnit})
	n.place("a w b w")
	var gpus []int
	for h := range n.Store.View().Holds() {
		gpus = append(gpus, h.GPUs...)
	}
	if len(gpus) != 2 || gpus[0] == gpus[1] {
		t.Errorf("the GPUs in use are %v, want each of the two once", gpus)
	}
}
