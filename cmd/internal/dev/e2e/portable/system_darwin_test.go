//go:build e2e

package portable

import (
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

func resembleMacOS() {}

func liveProcesses(t *testing.T) (processes []process) {
	rows, err := platform.Processes()
	must(t, err)
	for _, row := range rows {
		if !row.IsZombie {
			processes = append(processes, process{pid: row.PID, parent: row.Parent, group: row.Group, started: row.Started})
		}
	}
	return processes
}
