// Package query reads the state for the scheduler, the API and the agent: the outcome of a call, what an
// execution waits for, or where it may run. Nothing in it makes a decision or writes to a table, and it
// imports no other package of the scheduler.
package query
