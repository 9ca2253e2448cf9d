// Package sessions decides when the session of an agent opens, changes and is lost, and how long the
// leases of its executions last.
package sessions
