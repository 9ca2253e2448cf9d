// Package core defines a decision, and starts, queues and ends executions: with their retries, waits,
// caches and cancellation. It reads the state through package query, and reaches the packages that
// decide requests only through Hooks.
package core
