// Package state has the commands for what a workspace keeps between runs: its settings, history,
// limits, secrets, state variables and once= keys.
package state
