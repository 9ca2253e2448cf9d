package peers

import (
	"context"
	"encoding/gob"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
)

const pathLogUsage = "/v1/log-usage" // GET the size of each run's logs on this node

// LogUsage measures the logs and metrics of each run, on all nodes.
type LogUsage struct {
	Client    *Client
	LivePeers func() []string
	Journals  []*journal.Journal // this node's
	Log       hclog.Logger
}

// Routes returns the route that reports this node's usage to other nodes.
func (u *LogUsage) Routes() Routes { return Routes{"GET " + pathLogUsage: u.serve} }

// logUsageTimeout limits the wait for one node's log usage.
const logUsageTimeout = 10 * time.Second

// Total returns the size of the largest copy of each run's logs and metrics.
func (u *LogUsage) Total(ctx context.Context) journal.Usage {
	usage := u.local()
	for _, node := range u.LivePeers() {
		ctx, cancel := context.WithTimeout(ctx, logUsageTimeout)
		if body, err := u.Client.Get(ctx, node, pathLogUsage, nil); err == nil {
			var other journal.Usage
			if gob.NewDecoder(body).Decode(&other) == nil {
				usage.AddCopy(other)
			}
			body.Close()
		}
		cancel()
	}
	return usage
}

func (u *LogUsage) local() journal.Usage {
	usage := journal.NewUsage()
	for _, j := range u.Journals {
		if err := j.AddUsage(usage); err != nil {
			u.Log.Warn("cannot measure the size of all logs", "error", err)
		}
	}
	return usage
}

func (u *LogUsage) serve(w http.ResponseWriter, _ *http.Request) {
	_ = gob.NewEncoder(w).Encode(u.local()) // the caller detects a truncated body
}
