// Package replay is the rule of strict runs: an attempt does not start a call that may repeat a
// recorded effect or contradict a recorded decision.
//
// An Attempt starts from the history of its step. Its driver, usually the agent, reports each event
// by calling a method, and carries out the Decision: it sends requests, sets timers, and describes a
// Conflict to the user. The package itself has no locks, clocks or messages. See DESIGN.md.
package replay
