// Package monitoring has the handlers for logs, metrics, failures, costs and the overview.
package monitoring
