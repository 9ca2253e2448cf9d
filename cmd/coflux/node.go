//go:build linux || darwin

package main

import (
	"os"

	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// supervisorMain runs the supervisor of a node or worker if this process was started as one, and
// reports whether it did.
func supervisorMain() bool { return supervisor.Main() }

// nodeMain runs a node and exits if this process was started as coflux-node. Packages install that
// name as a link to this program, and wheels as a launcher for it.
func nodeMain() {
	if daemon.IsProgramName(os.Args[0]) {
		os.Exit(daemon.RunProgram())
	}
}
