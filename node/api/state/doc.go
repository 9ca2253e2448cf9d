// Package state has the handlers for what a workspace keeps between runs: its settings, history,
// limits, secrets, state variables and once= keys.
package state
