package node

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/telemetry/alerting"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/node/telemetry/prom"
)

// metricsHandler returns the handler that serves the node's Prometheus metrics.
func (n *Node) metricsHandler() http.Handler {
	components := &prom.Node{
		Name:          n.cfg.Name,
		ID:            n.dir.Identity().NodeID,
		Version:       n.cfg.Version,
		Store:         n.store,
		Host:          n.host,
		Coordinator:   n.coord,
		Gossip:        n.gossip,
		Health:        n.health,
		Disk:          n.disk,
		Pool:          n.pool,
		LogJournal:    n.logJournal,
		MetricJournal: n.metricJournal,
		Logs:          n.logs,
		Metrics:       n.metrics,
		Load:          n.load,
	}
	return prom.Handler(n.log.Named("prometheus"), n.executions, components.Collector(), n.trace.Commits)
}

// newNotifier creates the component that delivers notifications. The coordinator, the router and
// the API are created later, so the callbacks look them up when they are called.
func (n *Node) newNotifier() *alerting.Notifier {
	return alerting.New(alerting.Config{
		Store:       n.store,
		Vault:       n.keys.Vault,
		Blobs:       &n.blobs, // openBlobJobs completes it later
		Logs:        n.logs,
		Log:         n.log,
		Project:     n.cfg.Project,
		Workspace:   n.cfg.Workspace,
		PageURL:     n.pageURL,
		LeaderClock: n.leaderClock,
		Decide:      replica{n}.Decide,
		SecretName:  automation.AlertSecret,
		MailServer: func(workspace string) (notify.Address, error) {
			return access.MailServer(n.store.View(), n.keys.Vault, workspace)
		},
		WithRunArguments: func(ctx context.Context, v *state.View, workspace string, content []byte, now int64) ([]byte, error) {
			return automation.WithRunArguments(ctx, n.api.Service, v, workspace, content, now)
		},
	})
}

// leaderClock returns the log time of this node's current term as a function.
func (n *Node) leaderClock() (func() int64, error) {
	current := n.coord.Leader()
	if current == nil {
		return nil, leader.ErrNotLeading
	}
	return current.LogTime, nil
}
