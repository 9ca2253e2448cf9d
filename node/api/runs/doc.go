// Package runs has the handlers for listing, reading and following runs, with their questions,
// events and queue.
package runs
