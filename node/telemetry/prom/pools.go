package prom

import (
	"time"

	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// poolSamples returns the values function of a metric with the labels project, workspace and pool,
// followed by those that values adds.
func poolSamples(values func(pools.PoolReport) []sample) func(*snapshot) []sample {
	return func(n *snapshot) (all []sample) {
		v := n.Store.View()
		if n.pools == nil {
			n.pools = map[string]map[string]pools.PoolReport{}
			for p := range v.AllPools() {
				if n.pools[p.Workspace] == nil {
					n.pools[p.Workspace] = pools.ReportPools(v, p.Workspace, max(v.Time(), time.Now().UnixMilli()))
				}
			}
		}
		for id, reports := range n.pools {
			w := v.Workspace(id)
			for name, report := range reports {
				for _, s := range values(report) {
					if w.Live() { // a new workspace may have the name of an archived one
						all = append(all, sample{s.v, append([]string{w.Project, w.Name, name}, s.labels...)})
					}
				}
			}
		}
		return all
	}
}

func poolLabels(more ...string) []string {
	return append([]string{"project", "workspace", "pool"}, more...)
}
