// Package year has only tests. They drive the scheduler, the state, the archive and retention through
// the life of a busy team, and check that nothing grows once all retention periods have passed.
package year
