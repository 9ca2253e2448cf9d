package triggers_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

var rowsSource = state.Source{Kind: state.SourceFunction, What: []string{"new_rows(t)"}, Every: 1000, Name: "t"}

// firstPoll returns a poll that has found 40 existing rows.
func firstPoll(r *rig.TriggerRig) *triggers.NoteFound {
	q := r.PollRequest("first", 0, true)
	count := state.Value{Data: []byte("40")}
	q.Memory = append(q.Memory, state.TriggerStatePart{Name: state.ExistingPart, Value: count})
	return q
}

func choice(r *rig.TriggerRig, name string, run bool) *triggers.PauseTrigger {
	return &triggers.PauseTrigger{Workspace: r.W, Name: name, Resume: true, Existing: &run}
}

func TestChoiceAboutExistingItems(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rowsSource)
	r.OK(firstPoll(r))
	r.OK(r.Registration("m", "renamed", &rowsSource))
	r.OK(r.Registration("m", "flow", &rowsSource))
	if got := r.Trigger().ExistingWaiting(); got != 40 {
		t.Fatalf("%d rows wait after two renames, want 40", got)
	}
	inProgress := r.PollRequest("second", 0, true)
	r.OK(choice(r, "m/flow", true))
	r.Refused(triggers.CodeOutdated, inProgress)
	if got := r.Trigger().ExistingStatus(); got != "true" {
		t.Errorf("the status is %q after the choice", got)
	}
	r.OK(choice(r, "m/flow", true))
	r.Refused(core.CodeBadRequest, choice(r, "m/flow", false))

	r.OK(&triggers.ResetTrigger{Workspace: r.W, Name: "m/flow"})
	r.OK(choice(r, "m/flow", false)) // before the first poll
	r.OK(&triggers.ResetTrigger{Workspace: r.W, Name: "m/flow"})
	r.OK(r.PollRequest("empty", 0, true))
	r.Refused(core.CodeBadRequest, choice(r, "m/flow", true))

	r.OK(r.Registration("files", "load", &rig.DropSource))
	r.Refused(core.CodeBadRequest, choice(r, "files/load", false))
}
