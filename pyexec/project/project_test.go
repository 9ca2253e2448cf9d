package project_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func TestSettings(t *testing.T) {
	t.Parallel()
	for lines, c := range map[string]struct {
		want    project.Settings
		problem string
	}{
		`edition = "2027"`: {},
		`edition = 2027`:   {},
		"import-calls = 'error'\nqueued-runs = 'latest'\nrelease-waiting = true": {},
		"import-calls = 'allow'":  {want: project.Settings{AllowImportCalls: true}},
		"import-calls = 'warn'":   {want: project.Settings{AllowImportCalls: true}},
		"queued-runs = 'keep'":    {want: project.Settings{KeepQueuedRuns: true}},
		"release-waiting = false": {want: project.Settings{KeepWaitingProcess: true}},
		"queued-runs = ['keep']":  {problem: "invalid queued-runs"},
		"import-calls = ['a']":    {problem: "invalid import-calls"},
		"release-waiting = ['a']": {problem: "invalid release-waiting"},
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
