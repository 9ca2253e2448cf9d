package logs

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// A run is ruled out only if every node that responds has found no match in its whole log.
func TestCandidates(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 3)
	store := func(node, run, text string) {
		line, err := journal.Encode(journal.Entry{RunID: run, ExecutionID: run + ":1:1", Template: &text})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.nodes[node].Journal.Append(t.Context(), line); err != nil {
			t.Fatal(err)
		}
	}
	store("n0", "R1", "invoice 84")
	store("n0", "R2", "invoice 85")
	store("n2", "R3", "invoice 84")
	all := []string{"R1", "R2", "R3", "R4"}
	check := func(want []string, wantUnresponsive int) {
		t.Helper()
		got, unresponsive, err := m.nodes["n0"].Candidates(t.Context(), journal.Query{Runs: all, Grep: "84"})
		if err != nil || !slices.Equal(got, want) || unresponsive != wantUnresponsive {
			t.Errorf("got %v, %d, %v; want %v, %d", got, unresponsive, err, want, wantUnresponsive)
		}
	}
	check([]string{"R1", "R3"}, 0)
	m.set(func() { m.oldNode = "n1" })
	check(all, 0)
	m.set(func() { m.oldNode = "" })
	m.set(func() { m.frozen["n2"] = true })
	check([]string{"R1"}, 1)
}
