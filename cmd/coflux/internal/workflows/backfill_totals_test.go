package workflows

import (
	"slices"
	"testing"
)

func TestIDsThatStartLikeTotalsAreValues(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"SUM-001", "sum1", "total_2026", "Total/7", "gesamt.3"} {
		list, skipped, err := eachFile{"order"}.parse("INV-001\n" + id + "\nINV-002\nTotal: 3\n")
		if err != nil || len(skipped) != 1 || !slices.Equal(list, []string{"INV-001", id, "INV-002"}) {
			t.Errorf("%s: got %q, skipped %v, error %v", id, list, skipped, err)
		}
	}
}
