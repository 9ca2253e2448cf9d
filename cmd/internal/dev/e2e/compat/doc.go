// Package compat tests this build against the programs of the previous release (.ci/baseline), and
// against the data of every release (.ci/formats). Building that release needs the Git history.
package compat
