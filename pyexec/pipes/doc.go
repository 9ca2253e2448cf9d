// Package pipes creates the pipes of a process, and reads its output line by line or as a whole.
package pipes
