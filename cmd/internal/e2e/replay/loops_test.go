//go:build e2e

package replay

import (
	_ "embed"
	"regexp"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

//go:embed testdata/loops/loops.py
var loopsModule string

var checkpointWarning = regexp.MustCompile(`(?m)^This durable workflow uses a Checkpoint, .*\n?`)

// TestCheckpointedLoops runs kinds of loops that the generator of TestLedger does not produce.
func TestCheckpointedLoops(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("loops.py", loopsModule)
	n := m.Add("--repo", "loops")
	m.Ready()
	cases := regexp.MustCompile(`@case.*\n(?:async )?def (\w+)`).FindAllStringSubmatch(loopsModule, -1)
	if len(cases) == 0 {
		t.Fatal("loops.py has no cases")
	}
	for _, c := range cases {
		if o := n.CLI("submit", "loops/"+c[1]); o.Status != 0 || checkpointWarning.ReplaceAllString(o.Stderr, "") != "" {
			t.Errorf("%s: %s", c[1], o)
		}
	}
}
