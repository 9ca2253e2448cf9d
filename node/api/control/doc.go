// Package control has the handlers for changing runs that have started: rerun, repair, replay
// checks and bulk changes.
package control
