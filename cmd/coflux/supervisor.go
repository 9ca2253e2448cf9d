//go:build linux || darwin

package main

import "github.com/coflux-mesh/coflux/pyexec/supervisor"

// supervisorMain runs the supervisor of a node or worker if this process was started as one, and
// reports whether it did.
func supervisorMain() bool { return supervisor.Main() }
