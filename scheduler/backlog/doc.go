// Package backlog moves unfinished runs to the current code, and queues delayed executions when
// they are due.
package backlog
