package e2e

import (
	_ "embed"
	"regexp"
	"testing"
)

//go:embed testdata/loops/loops.py
var loopsModule string

var checkpointWarning = regexp.MustCompile(`(?m)^This durable workflow uses a Checkpoint, .*\n?`)

// TestCheckpointedLoops runs kinds of loops that the generator of TestLedger does not produce.
func TestCheckpointedLoops(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("loops.py", loopsModule)
	n := m.add("--repo", "loops")
	m.ready()
	cases := regexp.MustCompile(`@case.*\n(?:async )?def (\w+)`).FindAllStringSubmatch(loopsModule, -1)
	if len(cases) == 0 {
		t.Fatal("loops.py has no cases")
	}
	for _, c := range cases {
		if o := n.cli("submit", "loops/"+c[1]); o.status != 0 || checkpointWarning.ReplaceAllString(o.stderr, "") != "" {
			t.Errorf("%s: %s", c[1], o)
		}
	}
}
