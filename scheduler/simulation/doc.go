// Package simulation contains only tests. They run seeded histories of users, agents, leaders and
// faults against the scheduler and the real tables, and an oracle with its own bookkeeping checks
// every log entry. The scheduler is also run with mutations, to show that the oracle can fail.
package simulation
