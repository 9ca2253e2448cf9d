package why_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestStuck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setup func(f *rig.SimNode, root string)
		want  string
	}{
		"a backlog":      {func(f *rig.SimNode, root string) { f.SubmitCalls(root, "lock", 10) }, ""},
		"unknown target": {func(f *rig.SimNode, root string) { f.SubmitCalls(root, "typo", 10) }, "no node serves the task m/typo"},
		"limit of 0": {func(f *rig.SimNode, root string) {
			f.Commit(&settings.SetLimit{Workspace: f.W, Name: "db"})
			f.SubmitCalls(root, "db", 10)
		}, "the limit 'db' was set to 0"},
		"deadlock": {func(f *rig.SimNode, root string) {
			holder := f.SubmitCalls(root, "lock", 1)[0]
			f.OK(&calls.AddDependency{Session: "S1", Execution: holder, On: f.SubmitCalls(holder, "lock", 1)})
		}, "which is a deadlock"},
		"paused workspace": {func(f *rig.SimNode, root string) {
			f.SubmitCalls(root, "typo", 1)
			f.Commit(&workspaces.PauseWorkspace{RequestID: rig.ULIDAt(f.Now), Workspace: f.W})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := rig.NewSimNode(t)
			c.setup(f, f.Start(nil))
			stuck := func(after int64, visible bool) (reasons []string) {
				for _, cause := range why.NewExplainer(f.Store.View()).Stuck(f.Now+after, func(string) bool { return visible }) {
					reasons = append(reasons, cause.Reason)
				}
				return reasons
			}
			if early, hidden := stuck(why.StuckAfter/2, true), stuck(why.StuckAfter, false); len(early)+len(hidden) > 0 {
				t.Errorf("reported too early: %q; in a hidden workspace: %q", early, hidden)
			}
			if got := stuck(why.StuckAfter, true); len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.Contains(got[0], c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
