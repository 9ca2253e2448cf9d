package supervisor

import (
	"iter"
	"slices"
)

// maxTreeSize is the maximum number of processes inspected per executor.
const maxTreeSize = 4096

// treeOf yields some processes and their descendants, up to maxTreeSize. It lists the children of a
// process after yielding it.
func treeOf(roots ...int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for queue, i := slices.Clone(roots), 0; i < min(len(queue), maxTreeSize) && yield(queue[i]); i++ {
			queue = append(queue, childrenOf(queue[i])...)
		}
	}
}
