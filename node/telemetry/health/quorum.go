package health

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// voters summarizes the voting nodes. A voter with a full disk is online, but may be unable to
// append to its log.
type voters struct {
	total, online int
	answering     int      // those that are online, or at least answer gossip
	full          []string // names
}

func countVoters(mesh apitype.Nodes) (v voters) {
	for _, n := range mesh.Nodes {
		if n.Role != "voter" && n.Role != "leader" {
			continue
		}
		if v.total++; n.Slots != nil {
			v.online++
		}
		if n.Slots != nil || n.State == "alive" {
			v.answering++
		}
		if n.DiskFull {
			v.full = append(v.full, n.Name)
		}
	}
	return v
}

// BlockedByFullDisks reports whether a majority of the voters is online, but too few of them have
// free disk space.
func BlockedByFullDisks(mesh apitype.Nodes) bool {
	v := countVoters(mesh)
	return v.online > v.total/2 && v.online-len(v.full) <= v.total/2
}

func (c checker) quorum(r *CheckResult) {
	v := countVoters(c.Mesh)
	full, degraded := strings.Join(v.full, ", "), c.Mesh.Survives < (v.total-1)/2
	switch {
	case (!c.Mesh.Quorum || degraded) && BlockedByFullDisks(c.Mesh):
		r.add("free disk space on "+full+"; the mesh then continues by itself",
			"a majority of the voters is online, but there is no disk space left on %s", full)
	case !c.Mesh.Quorum && v.answering > v.total/2:
		r.add("see the checks 'nodes' and 'disks' for an overloaded machine, and 'network' for a blocked port; the mesh then continues by itself",
			"a majority of the voters answers, but there is no working leader")
	case !c.Mesh.Quorum:
		r.add("start the voters that are offline, or check the network; if a majority is permanently lost, see 'coflux-node recover --help'",
			"this node cannot reach a majority of the voters")
	case degraded && v.online == v.total && len(v.full) > 0:
		r.add("free disk space on "+full, "the mesh %s", c.Mesh.Standing)
	case degraded:
		r.add("start the voters that are offline, and wait until they have caught up", "the mesh %s", c.Mesh.Standing)
	case c.Mesh.Survives == 0:
		r.Summary = "the mesh has a majority, but no fault tolerance"
		problem, _, _ := strings.Cut(c.Mesh.Standing, "; ")
		r.note(nil, "if you need high availability, run three nodes: start the others with --join", "the mesh %s", problem)
	default:
		r.Summary = "the mesh " + c.Mesh.Standing
	}
	if c.Mesh.Quorum && slices.ContainsFunc(c.Mesh.Nodes, func(n apitype.Node) bool { return n.Divided }) {
		r.add("save a backup with 'coflux backup save', and report this as a bug", "the state replicas have diverged, and no majority of the voters agrees on one")
	}
}
