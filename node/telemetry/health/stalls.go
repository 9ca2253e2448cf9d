package health

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// maxStallsShown is the number of a node's stalls that are listed.
const maxStallsShown = 3

// noteStalls lists the pressure, the paused tasks and the past stalls of each node.
func (c checker) noteStalls(r *CheckResult) {
	for _, n := range slices.Concat(c.Mesh.Nodes, c.Mesh.Workers) {
		if n.Pressure != "" && !n.DiskFull {
			r.note(nil, "see its tasks with 'coflux queue', and check what else is running on that machine", "%s is under %s pressure, so it takes little new work", n.Name, n.Pressure)
		}
		if n.PausedTasks > 0 {
			r.note(nil, "restore the quorum, or this node's contact with it", "%s", n.DescribePause())
		}
		for _, s := range n.Stalls[:min(len(n.Stalls), maxStallsShown)] {
			if !s.Ongoing {
				r.note(nil, stallRemedy(s), "%s", c.describeStall(n, s))
			}
		}
		if len(n.Stalls) > maxStallsShown {
			r.note(nil, "see 'coflux nodes -o json' for the others", "showing %d of %d stalls and stopped tasks of %s", maxStallsShown, len(n.Stalls), n.Name)
		}
	}
}

// hangingDisks reports the disks that are not responding.
func (c checker) hangingDisks(r *CheckResult) {
	for _, n := range c.Mesh.Nodes {
		for _, s := range n.Stalls {
			if s.Ongoing {
				r.add(stallRemedy(s), "%s", c.describeStall(n, s))
			}
		}
	}
}

func (c checker) describeStall(n apitype.Node, s apitype.Stall) string {
	return s.Describe(n.Name, c.formatTime(s.At))
}

func stallRemedy(s apitype.Stall) string {
	switch {
	case s.DurationMs == 0 && s.Resource == "disk":
		return "free space on that disk, beginning with any files that the task has left"
	case s.DurationMs == 0 && s.RunID != "":
		return fmt.Sprintf("see the error in 'coflux runs inspect %s'", s.RunID)
	case s.RunID != "":
		return fmt.Sprintf("reduce the load of run %s, or run such work on a worker", s.RunID)
	case s.Resource == "disk":
		return "check the disk of the data directory, and what else is using it"
	}
	return "check what else is running on that machine or its host"
}
