package alerts

import "github.com/coflux-mesh/coflux/scheduler/query"

// findHeldCalls finds the workspaces in which calls with once= wait for an operator.
func (w *alertEvaluator) findHeldCalls(_ int64, found map[string]AlertEvent) {
	for ws := range w.WorkspacesOfAllProjects() {
		gap := w.OnceGap(ws.ID)
		if gap == nil || w.Workspace != "" && w.Workspace != ws.ID {
			continue
		}
		for _, e := range w.HeldOnceCalls(ws.ID, "", "") {
			if run := w.Run(e.Run); w.appliesTo(ws.ID, run.Module, run.Target) {
				found[AlertHeld+" "+ws.ID] = AlertEvent{Kind: AlertHeld, At: e.CreatedAt, Workspace: ws.Name, Workflow: run.Module + "/" + run.Target, Run: run.ID,
					Text: "calls with once= are held, because a restore or recovery may have lost their keys since " + query.FormatUTCTime(gap.Since) + ": follow 'coflux once missing'"}
				break
			}
		}
	}
}
