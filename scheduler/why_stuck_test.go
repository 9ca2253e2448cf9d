package scheduler

import (
	"strings"
	"testing"
)

func TestStuck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setup func(f *simNode, root string)
		want  string
	}{
		"a backlog":      {func(f *simNode, root string) { f.submitCalls(root, "lock", 10) }, ""},
		"unknown target": {func(f *simNode, root string) { f.submitCalls(root, "typo", 10) }, "no node serves the task m/typo"},
		"limit of 0": {func(f *simNode, root string) {
			f.commit(&SetLimit{Workspace: f.w, Name: "db"})
			f.submitCalls(root, "db", 10)
		}, "the limit 'db' was set to 0"},
		"deadlock": {func(f *simNode, root string) {
			holder := f.submitCalls(root, "lock", 1)[0]
			f.ok(&AddDependency{Session: "S1", Execution: holder, On: f.submitCalls(holder, "lock", 1)})
		}, "which is a deadlock"},
		"paused workspace": {func(f *simNode, root string) {
			f.submitCalls(root, "typo", 1)
			f.commit(&PauseWorkspace{RequestID: ulidAt(f.now), Workspace: f.w})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSimNode(t)
			c.setup(f, f.start(nil))
			stuck := func(after int64, visible bool) (reasons []string) {
				for _, cause := range NewExplainer(f.store.View()).Stuck(f.now+after, func(string) bool { return visible }) {
					reasons = append(reasons, cause.Reason)
				}
				return reasons
			}
			if early, hidden := stuck(stuckAfter/2, true), stuck(stuckAfter, false); len(early)+len(hidden) > 0 {
				t.Errorf("reported too early: %q; in a hidden workspace: %q", early, hidden)
			}
			if got := stuck(stuckAfter, true); len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.Contains(got[0], c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
