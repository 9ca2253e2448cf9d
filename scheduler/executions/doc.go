// Package executions decides what a running execution reports: its result, a suspension, the progress of
// its clean-up, and the limits that it keeps.
package executions
