// Package workflows has the commands for registering, listing, submitting and backfilling
// workflows.
package workflows
