package supervisor

import (
	"slices"

	"golang.org/x/sys/unix"
)

// killDescendants sends SIGKILL to all descendants of the executors that have been killed. Those outside
// its process group would otherwise run for as long as an executor takes to exit.
func (s *server) killDescendants() {
	var dying []uint64
	s.mu.Lock()
	for id, m := range s.meters {
		if m.hasJob && m.isKilled {
			dying = append(dying, id)
		}
	}
	s.mu.Unlock()
	killed := map[int]bool{}
	for before := -1; len(dying) > 0 && len(killed) > before; { // until a search finds no new process
		before = len(killed)
		roots := s.rootsByExecutor()
		for _, id := range dying {
			for _, pid := range slices.Collect(treeOf(roots[id]...)) {
				killed[pid] = true
				unix.Kill(pid, unix.SIGKILL)
			}
		}
	}
}
