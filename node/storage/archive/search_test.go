package archive

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit"
)

// In the web UI, a run's version links to a search for that version.
func TestSearchTextHasDeploymentOfSentCode(t *testing.T) {
	t.Parallel()
	code := state.SentCodeID(state.Runtime{Python: "3.12", Code: "shop@ab"}, state.Declaration{})
	store, _ := testkit.Store(t,
		&state.Deployment{Workspace: "W", Name: "shop", Versions: []state.DeployedVersion{{Number: 2, Code: "shop@ab"}}},
		&state.Run{ID: "R", Workspace: "W", Steps: 1},
		&state.Step{Run: "R", Number: 1},
		&state.Execution{Run: "R", Step: 1, Attempt: 1, Workspace: "W", Code: code})
	if text := SearchText(store.View(), store.View(), "R"); !strings.Contains(text, "version:shop@2") {
		t.Errorf("search text = %q", text)
	}
}

func TestRollbackKeepsVersionsOfEarlierRuns(t *testing.T) {
	t.Parallel()
	versions := []state.DeployedVersion{{Number: 2, Code: "shop@ab", At: 20}, {Number: 3, Code: "shop@cd", At: 30}, {Number: 4, Code: "shop@ab", At: 40, From: 2}}
	for assignedAt, want := range map[int64]string{10: "", 20: "2", 35: "2", 40: "4", 0: "4"} {
		store, _ := testkit.Store(t,
			&state.Deployment{Workspace: "W", Name: "shop", Versions: versions},
			&state.Run{ID: "R", Workspace: "W", Steps: 1},
			&state.Step{Run: "R", Number: 1},
			&state.Execution{Run: "R", Step: 1, Attempt: 1, Workspace: "W", Code: "shop@ab", AssignedAt: assignedAt})
		text := SearchText(store.View(), store.View(), "R")
		if _, got, _ := strings.Cut(text, "version:shop@"); strings.TrimSpace(got) != want {
			t.Errorf("assigned at %d: search text = %q, want version %q", assignedAt, text, want)
		}
	}
}
