package triggers

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// chooseExisting stores whether the existing items of a trigger start runs. Its next poll acts on it.
func chooseExisting(t *state.Trigger, run bool) error {
	choice := strconv.FormatBool(run)
	noun := t.Source.ExistingNoun()
	switch {
	case noun == "":
		return core.Refuse(core.CodeBadRequest,
			"trigger %s has no existing items to choose about: only those of new_rows and new_mail wait", t.Name())
	case t.ExistingStatus() == choice:
		return nil
	case t.ExistingStatus() == "" && !t.AwaitsFirstPoll() && !run: // there is nothing to skip
		return nil
	case t.ExistingWaiting() == 0 && !t.AwaitsFirstPoll():
		err := core.Refuse(core.CodeBadRequest, "trigger %s has no existing %ss that wait for a choice", t.Name(), noun)
		err.Hint = "after 'coflux triggers forget', all " + noun + "s count as existing, also those that have had a run"
		return err
	}
	isStatus := func(part state.TriggerStatePart) bool { return part.Name == state.ExistingPart }
	status := state.TriggerStatePart{Name: state.ExistingPart, Value: state.Value{Data: []byte(choice)}}
	t.State = append(slices.DeleteFunc(slices.Clone(t.State), isStatus), status)
	invalidatePolls(t)
	return nil
}
