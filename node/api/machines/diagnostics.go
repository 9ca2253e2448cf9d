package machines

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/deploy"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Diagnostics serves the diagnostics of the nodes and the list of stuck runs. Only the stuck runs
// require a quorum; they are omitted if there is none.
func Diagnostics(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Diagnostics, error) {
	mesh, err := Nodes(s, w, r)
	if err != nil {
		return nil, err
	}
	return diagnose(s, w, r, mesh.Nodes)
}

// diagnose returns the diagnostics that the caller may see. nodes is the caller's view of the mesh.
func diagnose(s *base.Service, w http.ResponseWriter, r *http.Request, nodes []apitype.Node) (*apitype.Diagnostics, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	doc := &apitype.Diagnostics{Nodes: apitype.OrEmpty(s.Nodes.Diagnostics(r.Context())), Stuck: []apitype.StuckRun{}}
	for i, d := range doc.Nodes {
		if !slices.ContainsFunc(nodes, func(n apitype.Node) bool { return n.ID == d.ID && n.Workspace != "" }) {
			doc.Nodes[i].ImportErrors, doc.Nodes[i].ImportWarnings = nil, nil
		}
	}
	if ready, _ := s.Nodes.Ready(r.Context()); !ready {
		hideCollectionProblems(doc, nil, access)
		return doc, nil
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	doc.KeepDisk, doc.KeepDiskUnset = snap.View.Setting(state.SettingKeepDisk, 0), snap.View.Setting(state.SettingKeepDisk, -1) < 0
	visible := stateapi.WorkspacesDoc(snap.View, access)
	now := max(snap.View.Time(), time.Now().UnixMilli())
	AddStuckRuns(doc, snap.View, visible, now)
	addScheduleProblems(doc, snap.View, visible, now)
	doc.Quotas = usedQuotas(snap.View, visible, access)
	doc.MissingSecrets = stateapi.AllMissingSecrets(snap.View, visible)
	for d := range snap.View.AllDeployments() {
		if workspace, ok := visible[d.Workspace]; ok && !d.Script && snap.View.HasOldDefaults(d) {
			old := apitype.OldDefaults{Workspace: workspace.Name, Deployment: d.Name, Version: d.Current().Number}
			doc.OldDefaults = append(doc.OldDefaults, old)
		}
	}
	doc.PoolProblems = poolProblems(snap.View, visible)
	doc.OnceGaps = stateapi.VisibleOnceGaps(snap.View, visible, health.OnceGapRuns)
	for session := range snap.View.Sessions() {
		if workspace, ok := visible[session.Workspace]; ok && session.WaitsForDisk() {
			doc.FullWorkers = append(doc.FullWorkers, apitype.FullWorker{Workspace: workspace.Name, Name: session.NodeName, Text: query.DescribeFullDisk(session)})
		}
	}
	doc.Suspects = firstProblems(doc, "suspects", "", suspectCalls(snap.View, visible, time.Now()))
	hideCollectionProblems(doc, visible, access)
	doc.DeployedTokens, doc.UncheckedVersions = s.DeployedTokens(r.Context(), snap.View, visible)
	return doc, nil
}

// hideCollectionProblems removes the problems that may concern a workspace that is not visible.
func hideCollectionProblems(doc *apitype.Diagnostics, visible map[string]apitype.Workspace, access base.Scope) {
	isHidden := func(workspace string) bool {
		_, ok := visible[workspace]
		return !ok && !access.Principal.CanAccessAll("")
	}
	for _, d := range doc.Nodes {
		if c := d.Collection; c != nil {
			if !access.Principal.CanAccessAll("") {
				c.Omitted = 0
			}
			c.Unscanned = slices.DeleteFunc(c.Unscanned, func(h apitype.UnscannedHolder) bool { return isHidden(h.WorkspaceID) })
			c.LostFiles = slices.DeleteFunc(c.LostFiles, func(f apitype.LostArchiveFile) bool { return isHidden(f.WorkspaceID) })
		}
	}
}

// Limits of apitype.Diagnostics.Suspects.
const (
	maxSuspectAge = 24 * time.Hour
)

// suspectCalls returns the recent calls that may have crashed their machines, newest first.
func suspectCalls(v *state.View, workspaces map[string]apitype.Workspace, now time.Time) (calls []apitype.SuspectCall) {
	for id, ws := range workspaces {
		for t := range v.TargetHistories(id) {
			if s := t.Suspect; s != nil && now.Sub(time.UnixMilli(s.At)) < maxSuspectAge {
				calls = append(calls, apitype.SuspectCall{Workspace: ws.Name, RunID: state.ExtractRunID(s.Step), StepID: s.Step,
					Module: t.Module, Target: t.Target, Nodes: s.NodeNames, LostAt: s.At})
			}
		}
	}
	slices.SortFunc(calls, func(a, b apitype.SuspectCall) int {
		return cmp.Or(cmp.Compare(b.LostAt, a.LostAt), cmp.Compare(a.StepID, b.StepID))
	})
	return calls
}

// CheckHealth runs the health checks on what the caller may see.
func CheckHealth(s *base.Service, w http.ResponseWriter, r *http.Request) (*health.Report, error) {
	mesh, err := Nodes(s, w, r)
	if err != nil {
		return nil, err
	}
	snapshot := health.Snapshot{Now: time.Now(), Mesh: *mesh}
	if snapshot.Diagnostics, err = diagnose(s, w, r, mesh.Nodes); err != nil {
		return nil, err
	}
	if mesh.Quorum {
		if snapshot.Workspaces, err = workspaceSnapshots(s, w, r, mesh.Nodes); err != nil {
			return nil, err
		}
	}
	return new(health.Check(snapshot, health.Options{MaxBackupAge: health.DefaultMaxBackupAge, UTC: true})), nil
}

func workspaceSnapshots(s *base.Service, w http.ResponseWriter, r *http.Request, nodes []apitype.Node) (all []health.Workspace, err error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	v := snap.View
	for id, ws := range stateapi.WorkspacesDoc(v, access) {
		if ws.State == state.WorkspaceArchived {
			continue
		}
		snapshot := health.Workspace{Name: ws.Name, Paused: ws.State == state.WorkspacePaused, Sessions: NewSessionsDoc(v, id, aliveNodes(nodes)),
			Deployments: deploy.NewDeploymentsDoc(s, v, id), Triggers: map[string]apitype.Trigger{}}
		for t := range v.Triggers(id) {
			if !t.Removed {
				// The checks do not use the leader's poll results.
				snapshot.Triggers[t.Name()] = automation.NewTriggerDoc(v, t, wire.PollStatus{})
			}
		}
		all = append(all, snapshot)
	}
	return all, nil
}

func Support(s *base.Service, _ http.ResponseWriter, r *http.Request) (*apitype.Support, error) {
	return &apitype.Support{Nodes: apitype.OrEmpty(s.Nodes.Support(r.Context()))}, nil
}
