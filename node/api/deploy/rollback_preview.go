package deploy

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/activation"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/settings"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// PreviewRollback imports an older version, because its declarations are not stored.
func PreviewRollback(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.PreviewRollbackRequest) (*apitype.RollbackPreview, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	d := snap.View.Deployment(req.WorkspaceID, req.Name)
	if d == nil {
		return nil, base.NotFound("deployment", req.Name)
	}
	version := runs.OlderVersion(snap.View, d, req.Version)
	if version == nil {
		return nil, &apitype.Error{Code: core.CodeNotFound, Message: "that version of " + req.Name + " is no longer retained or is already the current version"}
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	rollback := &deployments.Deploy{
		Workspace:   d.Workspace,
		Name:        d.Name,
		From:        version.Number,
		BlobKey:     version.BlobKey,
		Imports:     version.Imports,
		Environment: version.Environment,
		Settings:    version.Settings,
	}
	modules, _, release, err := s.Modules.TryCode(ctx, snap.View.Workspace(d.Workspace), trialCode(snap.View, rollback))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	if err != nil {
		return nil, err
	}
	defer release()
	if d.Script { // its declarations are ignored
		modules = nil
	}
	return &apitype.RollbackPreview{
		Schedules: ScheduleChanges(snap.View, d, modules),
		Triggers:  TriggerChanges(snap.View, d, modules),
		Settings:  settings.ChangeDocuments(rollback.SettingChanges(snap.View)),
	}, nil
}

func ScheduleChanges(v *state.View, d *state.Deployment, modules []core.ModuleManifest) []apitype.DeclarationChange {
	before, after := map[string]*state.Plan{}, map[string]*state.Plan{}
	for _, module := range d.ServedModules {
		for s := range v.DeclaredSchedules(d.Workspace, module) {
			if !s.Removed {
				before[s.Name] = &s.Plan
			}
		}
	}
	for _, m := range modules {
		for _, s := range schedules.DeclaredSchedules(m) {
			after[s.Name] = &s.Plan
		}
	}
	equal := func(a, b *state.Plan) bool { return schedules.SamePlan(*a, *b) }
	return declarationChanges(before, after, equal, func(p *state.Plan) string {
		return activation.DeclaredTimes(apitype.Schedule{Cron: apitype.OrNil(p.Cron), Every: &p.Every, Timezone: cmp.Or(p.Zone, "UTC"), Calendar: p.Calendar})
	})
}

func TriggerChanges(v *state.View, d *state.Deployment, modules []core.ModuleManifest) []apitype.DeclarationChange {
	before, after := map[string]*state.Source{}, map[string]*state.Source{}
	for _, module := range d.ServedModules {
		for t := range v.DeclaredTriggers(d.Workspace, module) {
			if !t.Removed {
				before[t.Name()] = &t.Source
			}
		}
	}
	for _, m := range modules {
		for _, workflow := range m.Workflows {
			if workflow.Trigger != nil {
				after[m.Module+"/"+workflow.Name] = workflow.Trigger
			}
		}
	}
	equal := func(a, b *state.Source) bool { return a.Digest() == b.Digest() }
	return declarationChanges(before, after, equal, automation.DescribeSource)
}

// declarationChanges returns the differences between two sets of declarations, sorted by name.
func declarationChanges[T any](before, after map[string]*T, equal func(a, b *T) bool, describe func(*T) string) []apitype.DeclarationChange {
	all := maps.Clone(before)
	maps.Copy(all, after)
	changes := []apitype.DeclarationChange{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, next := before[name], after[name]
		if old != nil && next != nil && equal(old, next) {
			continue
		}
		change := apitype.DeclarationChange{Name: name}
		if old != nil {
			change.Before = describe(old)
		}
		if next != nil {
			change.After = describe(next)
		}
		changes = append(changes, change)
	}
	return changes
}
