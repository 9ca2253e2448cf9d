// Package core defines a decision, and the life of runs, steps, executions and their results:
// retries, waits, cancellation and leases. It imports no other package of the scheduler's rules,
// and reaches them only through Hooks.
package core
