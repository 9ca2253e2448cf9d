package costs

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/storage/archive"
)

func TestAdviceFollowsLatestRun(t *testing.T) {
	sum, err := NewSum("workflow")
	if err != nil {
		t.Fatal(err)
	}
	const slow = "pandas (m.py, line 3)"
	sum.Add(&archive.Run{CreatedAt: 2, Costs: []archive.Cost{{Task: "m/slow", Node: "alpha", SlowImport: slow}, {Task: "m/slow", Node: "beta"}, {Task: "m/fixed"}}})
	sum.Add(&archive.Run{CreatedAt: 1, Costs: []archive.Cost{{Task: "m/slow", SlowImport: slow}, {Task: "m/fixed", SlowImport: slow}}})
	advice := sum.Document(0, 3, 10).Advice
	if len(advice) != 1 || !strings.HasPrefix(advice[0], "m/slow spends most of its time importing "+slow) {
		t.Errorf("got %q", advice)
	}
}
