// Package prom serves a node's figures to Prometheus.
package prom

import (
	"net/http"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Handler answers with everything that the collectors have, what Raft and gossip report, and figures of the process.
func Handler(logger hclog.Logger, own ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(own...)
	r.MustRegister(listen(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{ErrorLog: logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		ErrorHandling: promhttp.ContinueOnError})
}

// Durations are the buckets of everything that may take between milliseconds and hours, in seconds.
var Durations = []float64{0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100, 300, 1000, 3000, 10_000}
