// Package compat tests this build against the data, programs and nodes of the commits in
// .ci/baseline. Some tests build those commits, so they need the Git history.
package compat
