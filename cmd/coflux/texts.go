package main

import "github.com/coflux-mesh/coflux/node/text/escape"

// printable is for what a run printed, which must not steer the terminal.
func printable(s string) string { return escape.Text(s) }
