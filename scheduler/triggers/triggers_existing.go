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

// withoutOutdated removes the sessions of version 0.6.0 from the candidates for a poll, if they would
// start runs for existing items or cannot read the state. A first poll is left to them if there is
// no other, because their own code may have existing=False, and must not miss new items.
func withoutOutdated(t *state.Trigger, candidates []*state.Session) []*state.Session {
	hasStatus := t.ExistingStatus() != ""
	if !hasStatus && !t.AwaitsFirstPoll() {
		return candidates
	}
	current := slices.DeleteFunc(slices.Clone(candidates), func(s *state.Session) bool {
		return !state.FeatureExistingItems.SupportedBy(s.Schema)
	})
	if len(current) == 0 && !hasStatus {
		return candidates
	}
	return current
}
