package retention

import (
	"context"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// Preview returns what changes to the settings would remove, beyond what the current limits do.
// changes holds the new values by name.
func (m *Manager) Preview(ctx context.Context, changes map[string]int64) (*apitype.RetentionPreview, error) {
	var doc *apitype.RetentionPreview
	err := m.exclusively(ctx, func() error {
		s, err := m.survey(ctx)
		if err != nil {
			return err
		}
		current, _, err := m.planAll(ctx, s, nil)
		if err != nil {
			return err
		}
		planned, byDiskLimit, err := m.planAll(ctx, s, changes)
		if err != nil {
			return err
		}
		maps.DeleteFunc(planned, func(id string, action archive.Action) bool {
			return current[id] == action || current[id] == archive.Delete
		})
		maps.DeleteFunc(byDiskLimit, func(id string, _ archive.Action) bool { return planned[id] != archive.Delete })
		doc = s.describe(planned)
		doc.OverriddenRuns = s.countOverridden(byDiskLimit, changes)
		return nil
	})
	return doc, err
}

// planAll returns what all limits remove once the finished runs are archived, and the part that
// only the limits on disk space and values remove.
func (m *Manager) planAll(ctx context.Context, s *survey, changes map[string]int64) (all, rest actions, err error) {
	unarchived := map[string][]archive.FinishedRun{}
	for _, r := range s.runs {
		if r.pack == "" && !r.deleted {
			finished := archive.FinishedRun{ID: r.Run, Workflow: r.Workflow, FinishedAt: r.FinishedAt}
			unarchived[r.workspace] = append(unarchived[r.workspace], finished)
		}
	}
	isExcess := map[string]bool{}
	limits := archive.Limits{View: s.view, Changes: changes}
	for workspace := range s.view.WorkspacesOfAllProjects() {
		excess, err := m.Excess(ctx, limits, workspace.ID, unarchived[workspace.ID])
		if err != nil {
			return nil, nil, err
		}
		for _, id := range slices.Concat(slices.Collect(maps.Values(excess))...) {
			isExcess[id] = true
		}
	}
	rest, _ = s.plan(changes)
	all = maps.Clone(rest)
	for _, r := range s.runs {
		if isExcess[r.Run] && !r.HasUnknownSteps {
			all[r.Run] = archive.Delete
			delete(rest, r.Run)
		}
	}
	return all, rest, nil
}

// countOverridden returns the number of deleted runs whose workflows have their own limits.
func (s *survey) countOverridden(planned actions, changes map[string]int64) (n int) {
	limits := archive.Limits{View: s.view, Changes: changes}
	for _, r := range s.runs {
		if planned[r.Run] == archive.Delete && !r.deleted && limits.HasOwn(r.workspace, r.Workflow) {
			n++
		}
	}
	return n
}

func (s *survey) describe(planned actions) *apitype.RetentionPreview {
	doc := &apitype.RetentionPreview{Bytes: s.bytesAfter(nil), OpenFailures: new(0)}
	doc.FreedBytes = doc.Bytes - s.bytesAfter(planned)
	for _, r := range s.runs {
		switch {
		case planned[r.Run] == archive.Delete && !r.deleted:
			doc.DeletedRuns++
			doc.DeletedUntil = max(doc.DeletedUntil, r.FinishedAt)
			if s.openFailures[r.Run] {
				*doc.OpenFailures++
			}
		case planned[r.Run] != archive.Keep:
			doc.ExpiredRuns++
			doc.ExpiredUntil = max(doc.ExpiredUntil, r.FinishedAt)
		}
	}
	return doc
}
