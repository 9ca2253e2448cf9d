// Package control has the commands for changing runs that have started: cancel, rerun, repair,
// check, move and delete.
package control
