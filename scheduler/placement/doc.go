// Package placement assigns queued executions to agents, by fair share and within limits and
// resources. It also explains why it leaves one in the queue.
package placement
