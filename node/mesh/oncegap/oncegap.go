// Package oncegap describes the keys of once= that a restore or recovery may have lost, for both
// running and stopped nodes.
package oncegap

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// Describe returns the gaps of the live workspaces, by name. gapOf returns nil for a workspace to omit.
// Each gap lists at most limit runs, or all if limit is 0.
func Describe(v *state.View, limit int, gapOf func(workspace string) *state.OnceGap) []apitype.OnceGap {
	docs := []apitype.OnceGap{}
	for w := range v.WorkspacesOfAllProjects() {
		gap := gapOf(w.ID)
		if gap == nil || !w.Live() {
			continue
		}
		runs := once.UnfinishedAtLoss(v, w.ID, gap)
		doc := apitype.OnceGap{WorkspaceID: w.ID, Workspace: w.Name, Project: w.Project, Since: gap.Since, HoldsNewKeys: gap.HoldsNewRuns,
			Runs: []apitype.OnceGapRun{}, TotalRuns: len(runs)}
		for _, run := range runs[:min(len(runs), cmp.Or(limit, len(runs)))] {
			doc.Runs = append(doc.Runs, apitype.OnceGapRun{RunID: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt})
		}
		for range v.HeldOnceCalls(w.ID, "", "") {
			doc.HeldCalls++
		}
		doc.UsesOnce = doc.HeldCalls > 0 || gap.HoldsNewRuns
		for range v.OnceKeys(w.ID, "", "") {
			doc.UsesOnce = true
			break
		}
		docs = append(docs, doc)
	}
	slices.SortFunc(docs, func(a, b apitype.OnceGap) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), cmp.Compare(a.Workspace, b.Workspace))
	})
	return docs
}
