package triggers

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// celeryBeat names the trigger whose polls run the scheduler of a Celery application
// (pyexec/sdk/coflux/celery/_beat.py).
const celeryBeat = query.CeleryModule + "/beat-scheduler"

// PausedWithWorkspace reports whether a trigger must not poll because its workspace is paused. Other
// triggers would miss events, but beat would queue a task for every due time.
func PausedWithWorkspace(v *state.View, t *state.Trigger) bool {
	w := v.Workspace(t.Workspace)
	return t.Name() == celeryBeat && w != nil && w.State != state.WorkspaceActive
}
