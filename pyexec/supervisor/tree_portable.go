//go:build !linux || portable

package supervisor

import (
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

// processTable has the processes that can still run, by pid.
type processTable map[int]platform.Process

// readProcesses returns the process table. After checkSystem, the kernel refuses it only while it
// lacks memory. An empty table would make live processes count as dead, so it waits.
func readProcesses() processTable {
	rows, err := platform.Processes()
	for ; err != nil; rows, err = platform.Processes() {
		time.Sleep(100 * time.Millisecond)
	}
	table := processTable{}
	for _, p := range rows {
		if !p.IsZombie {
			table[p.PID] = p
		}
	}
	return table
}

func childrenOf(parent int) (pids []int) {
	for pid, p := range readProcesses() {
		if p.Parent == parent {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}

func (s *server) canListChildren() bool { return true }

// rawCommandLine returns the arguments of a process, separated by zero bytes.
func rawCommandLine(pid int) []byte { return []byte(strings.Join(platform.Arguments(pid), "\x00")) }
