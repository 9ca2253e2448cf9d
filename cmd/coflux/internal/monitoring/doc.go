// Package monitoring has the commands for logs, failures and costs.
package monitoring
