// Package workdir provides the working and temporary directories of Python processes, and finds the
// files that they have written there or beside deployed code.
package workdir
