package alerts

import (
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// findPoolProblems finds the problems of pools that have lasted, or repeated.
func (w *alertEvaluator) findPoolProblems(since int64, found map[string]AlertEvent) {
	for ws := range w.WorkspacesOfAllProjects() {
		if w.Workspace != "" && w.Workspace != ws.ID {
			continue
		}
		for name, report := range pools.ReportPools(&w.View, ws.ID, w.Now) {
			for _, p := range report.Problems {
				condition := strings.Join([]string{AlertPool, ws.ID, name, p.Kind}, " ")
				if p.Persistent || w.reported[condition] || p.Kind != "failing" && p.Since <= since {
					found[condition] = AlertEvent{Kind: AlertPool, At: p.Since, Workspace: ws.Name, Pool: name, Text: query.TruncateLine(p.Text), Output: p.Output}
				}
			}
		}
	}
}
