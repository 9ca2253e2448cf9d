package costs

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// slowImports holds the slow import in the latest run of each task, so that the advice ends once
// the task is fixed.
type slowImports map[string]latestImport

type latestImport struct {
	createdAt  int64  // of the run
	slowImport string // empty if it had none
}

func (s slowImports) add(run *archive.Run, c archive.Cost) {
	latest := s[c.Task]
	isSameRun := run.CreatedAt == latest.createdAt
	if run.CreatedAt > latest.createdAt || isSameRun && c.SlowImport != "" {
		s[c.Task] = latestImport{run.CreatedAt, c.SlowImport}
	}
}

func (s slowImports) advice() (sentences []string) {
	for _, task := range slices.Sorted(maps.Keys(s)) {
		if slow := s[task].slowImport; slow != "" {
			sentences = append(sentences, fmt.Sprintf("%s spends most of its time importing %s, which each call repeats: import it at the top of the module, or set reuse_process=True", task, slow))
		}
	}
	return sentences
}
