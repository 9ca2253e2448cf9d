package project_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func TestEdition(t *testing.T) {
	t.Parallel()
	defaults := project.Settings{Edition: "2027", ImportCalls: "error", QueuedRuns: "latest", ReleaseWaiting: true}
	for lines, c := range map[string]struct {
		want    project.Settings
		problem string
	}{
		`edition = "2027"`: {want: defaults},
		`edition = 2027`:   {want: defaults},
		"edition = 2027\nimport-calls = 'warn'\nqueued-runs = 'keep'\nrelease-waiting = false": {want: project.Settings{Edition: "2027", ImportCalls: "warn"}},
		`edition = "2030"`:                       {problem: `unknown edition "2030"`},
		"edition = 2027\nqueued-runs = ['keep']": {problem: "invalid queued-runs"},
		"edition = 2027\nimport-calls = ['a']":   {problem: "invalid import-calls"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, project.FileName), []byte("[tool.coflux]\n"+lines), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := project.Read(dir)
		if c.want.Dir = dir; c.problem == "" && (err != nil || !got.Equal(c.want)) {
			t.Errorf("%s: got %+v, %v", lines, got, err)
		}
		if c.problem != "" && (err == nil || !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%s: got the error %v", lines, err)
		}
	}
}

func TestListOfKeepsArraysFlat(t *testing.T) {
	if got := project.ListOf[any]([]any{"a", "b"}); len(got) != 2 {
		t.Errorf("got %v", got)
	}
	if got := project.ListOf[string]([]any{"a", 1, []any{"b"}}); len(got) != 2 {
		t.Errorf("got %v", got)
	}
}
