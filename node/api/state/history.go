package state

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// scopedLimits are the settings that a workspace can have.
var scopedLimits = []string{
	state.SettingKeepAge, state.SettingKeepRuns, state.SettingKeepBytes, state.SettingKeepValues,
}

// History describes the project's archived runs.
func History(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.History, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	return newHistoryDoc(snap.View, access), nil
}

func newHistoryDoc(v *state.View, access base.Scope) *apitype.History {
	retention := func(workspace string) apitype.Keep {
		return apitype.Keep{KeepMs: v.ScopedSetting(state.SettingKeepAge, workspace, "", archive.DefaultKeepAge), KeepRuns: v.ScopedSetting(state.SettingKeepRuns, workspace, "", archive.DefaultKeepRuns),
			KeepBytes: v.ScopedSetting(state.SettingKeepBytes, workspace, "", archive.DefaultKeepBytes), KeepValuesMs: v.ScopedSetting(state.SettingKeepValues, workspace, "", 0)}
	}
	doc := &apitype.History{ArchiveAfterMs: v.Setting(state.SettingArchiveAfter, 0), KeepDisk: v.Setting(state.SettingKeepDisk, 0), Keep: retention(""), Workspaces: map[string]*apitype.WorkspaceRecord{}}
	for range v.OldestCachedValues() {
		doc.Values++
	}
	for w := range v.AllWorkspaces(access.Project) {
		if !access.Principal.CanAccess(w.Project, w.Name) {
			continue
		}
		rec := &apitype.WorkspaceRecord{Name: w.Name, Removed: w.ForgottenRuns, Keep: retention(w.ID), Workflows: map[string]*apitype.WorkflowKeep{}}
		for p := range v.PacksByWorkspace(w.ID) {
			rec.Removed += p.RemovedCount()
			if p.Runs == "" {
				continue
			}
			rec.Packs, rec.Runs, rec.Bytes = rec.Packs+1, rec.Runs+p.Count(), rec.Bytes+p.Size
			if first := p.First; rec.Oldest == nil || first < *rec.Oldest {
				rec.Oldest = &first
			}
		}
		for _, name := range scopedLimits {
			if v.Setting(state.ScopedName(name, w.ID, ""), archive.Unset) != archive.Unset {
				rec.HasOwnLimits = true
			}
			prefix := state.ScopedName(name, w.ID, "") + " "
			for setting := range v.SettingsWithPrefix(prefix) {
				workflow := setting.Name[len(prefix):]
				if rec.Workflows[workflow] == nil {
					rec.Workflows[workflow] = &apitype.WorkflowKeep{}
				}
				switch value := setting.Value; name {
				case state.SettingKeepAge:
					rec.Workflows[workflow].KeepMs = &value
				case state.SettingKeepValues:
					rec.Workflows[workflow].KeepValuesMs = &value
				default:
					rec.Workflows[workflow].KeepRuns = &value
				}
			}
		}
		if w.Live() || rec.Packs > 0 {
			doc.Workspaces[w.ID] = rec
		}
	}
	return doc
}

// SetHistory changes how long finished runs stay in memory, which is always mesh-wide, and their
// retention, which applies to the mesh, a workspace or one of its workflows. If any setting is
// invalid, the whole request is refused.
func SetHistory(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetHistoryRequest) (*apitype.OKResponse, error) {
	puts, err := historySettings(s, r, b, req)
	if err != nil {
		return nil, err
	}
	for _, put := range puts {
		if _, err := s.DecideAsCaller(w, r, put); err != nil {
			return nil, err
		}
	}
	return &apitype.OKResponse{OK: true}, nil
}

// historySettings returns the valid settings of a request. Those that the mesh may refuse come first.
func historySettings(s *base.Service, r *http.Request, b *fields.Object, req *apitype.SetHistoryRequest) ([]*settings.PutSetting, error) {
	workspace, workflow := req.WorkspaceID, req.Workflow
	for _, field := range []string{"workspaceId", "workflow"} {
		if string(b.Raw(field)) == "false" { // as for required strings
			b.Missing(field)
		}
	}
	if b.Has("workflow") && workspace == "" {
		b.Missing("workspaceId")
	}
	options := []struct {
		field, setting string
		value          *int64
	}{
		{"keepDisk", state.SettingKeepDisk, req.KeepDisk},
		{"keepValuesMs", state.SettingKeepValues, req.KeepValuesMs},
		{"archiveAfterMs", state.SettingArchiveAfter, req.ArchiveAfterMs},
		{"keepMs", state.SettingKeepAge, req.KeepMs},
		{"keepRuns", state.SettingKeepRuns, req.KeepRuns},
		{"keepBytes", state.SettingKeepBytes, req.KeepBytes},
	}
	base.RequestAuditRecord(r).AddSubject("workflow", workflow)
	var puts []*settings.PutSetting
	for _, f := range options {
		if !b.Has(f.field) {
			continue
		}
		put := &settings.PutSetting{Name: f.setting, Value: base.ValueOr(f.value, 0)}
		switch {
		case f.setting == state.SettingKeepBytes && workflow != "":
			b.Reject(f.field, "not_scoped", f.field+" applies to a whole workspace, not to a single workflow")
		case f.setting == state.SettingKeepDisk && workflow != "":
			b.Reject(f.field, "not_scoped", f.field+" applies to the whole mesh, not to a single workflow")
		case f.setting != state.SettingArchiveAfter && f.setting != state.SettingKeepDisk && workspace != "":
			put.Name = state.ScopedName(f.setting, workspace, workflow)
		}
		puts = append(puts, put)
		base.RequestAuditRecord(r).AddSubject(f.field, strconv.FormatInt(put.Value, 10))
	}
	if req.Clear {
		base.RequestAuditRecord(r).AddSubject("clear", "true")
		puts = append(puts, removals(req, puts)...) // last, so that no run is without a new limit meanwhile
	}
	if len(puts) == 0 {
		b.Reject("archiveAfterMs", "required", "nothing to change: set archiveAfterMs, keepMs, keepRuns, keepBytes, keepDisk or keepValuesMs")
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	if workspace != "" {
		if err := s.CheckWorkspace(r.Context(), r, workspace); err != nil {
			return nil, err
		}
	}
	for _, put := range puts { // all or nothing
		if err := put.Check(); err != nil {
			return nil, err
		}
	}
	return puts, nil
}

// removals returns the requests that remove the limits of a scope, other than those that puts set.
func removals(req *apitype.SetHistoryRequest, puts []*settings.PutSetting) (all []*settings.PutSetting) {
	for _, name := range scopedLimits {
		if req.WorkspaceID != "" {
			name = state.ScopedName(name, req.WorkspaceID, req.Workflow)
		}
		if !slices.ContainsFunc(puts, func(put *settings.PutSetting) bool { return put.Name == name }) {
			all = append(all, &settings.PutSetting{Name: name, Remove: true})
		}
	}
	return all
}
