// Package confine restricts Python processes: the Unix user they run as, and how much memory and
// CPU time and how many open files they may use.
//
// It is not a sandbox. It protects a node's keys from workflows that run as another user, and
// protects executions from each other's excessive resource use.
package confine
