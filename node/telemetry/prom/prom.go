// Package prom serves a node's metrics to Prometheus.
package prom

import (
	"net/http"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Handler returns a handler that serves the metrics of the given collectors, of Raft and gossip,
// and of the process.
func Handler(logger hclog.Logger, nodeCollectors ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(nodeCollectors...)
	r.MustRegister(libraryCollector(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{ErrorLog: logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		ErrorHandling: promhttp.ContinueOnError})
}

// DurationBuckets are the histogram buckets, in seconds, for anything that may take from
// milliseconds to hours.
var DurationBuckets = []float64{0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100, 300, 1000, 3000, 10_000}
