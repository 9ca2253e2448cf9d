// Package connections lets a notebook or script make calls as the root of a run.
package connections
