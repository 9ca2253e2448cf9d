package peers

import (
	"encoding/json"
	"net/http"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/wire"
)

// Paths at which nodes exchange log lines and metrics.
const (
	PathLogs         = "/v1/logs" // POST a query of the node's journal
	PathStoreLogs    = "/v1/keep" // POST lines for the node's journal
	PathMetrics      = "/v1/metrics"
	PathStoreMetrics = "/v1/keep-metrics"
)

// ServeLogs returns the routes of a journal: one for queries, and one for storing lines from other
// nodes.
func ServeLogs(m *logs.Journals, queryPath, storePath string) Routes {
	return Routes{
		"POST " + queryPath: func(w http.ResponseWriter, r *http.Request) {
			var q journal.Query
			if !decode(w, r, 1<<20, &q) {
				return
			}
			page, err := m.QueryLocal(r.Context(), q)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			_ = json.NewEncoder(w).Encode(page) // a disconnected client retries
		},
		"POST " + storePath: func(w http.ResponseWriter, r *http.Request) {
			var b logs.Batch
			if !decode(w, r, wire.MaxMessage, &b) {
				return
			}
			if err := m.Store(r.Context(), b); err != nil { // the lines are on disk before the response is sent
				http.Error(w, err.Error(), http.StatusInsufficientStorage)
			}
		},
	}
}
