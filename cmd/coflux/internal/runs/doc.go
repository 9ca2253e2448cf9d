// Package runs has the commands for listing, reading and following runs, with their questions,
// events and queue.
package runs
