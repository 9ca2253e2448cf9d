//go:build !portable

package supervisor

import "testing"

// The mark identifies the supervisor that a process belongs to, and which of the supervisor's
// children it belongs to.
func TestMarks(t *testing.T) {
	t.Parallel()
	if err := CheckMarkSupport(); err != nil {
		t.Error(err)
	}
	seen := map[uint64]bool{}
	for _, boot := range []string{"a/1", "a/2"} {
		for _, id := range []uint64{1, 2, forkServerIDBase + 1, forkServerIDBase + 3} {
			mark := markOf(boot, id)
			if seen[mark] || mark >= 1<<63 || mark>>32&(1<<30-1) != bootMark(boot) {
				t.Errorf("%s %d: %x", boot, id, mark)
			}
			seen[mark] = true
		}
	}
}
