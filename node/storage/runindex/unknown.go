package runindex

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

// UnknownOutcome is a key of once=, or a step with restart=False, whose effect a user has yet to check.
type UnknownOutcome struct {
	archive.UnknownStep
	Key   string // "" for restart=False
	RunID string
	// Run has no Kind if the key has outlived its run, or the run belongs to another workspace.
	Run Run
}

// NewUnknownKey describes the unknown outcome of a key, without its Run.
func NewUnknownKey(k *state.OnceKey) UnknownOutcome {
	step := archive.UnknownStep{Step: k.Owner().Step, Target: k.Target, At: k.UsedAt}
	return UnknownOutcome{UnknownStep: step, Key: k.Key, RunID: k.Owner().Run}
}

// UnknownOutcomes returns the unknown outcomes of the workspace, oldest first.
func (s *Snapshot) UnknownOutcomes() (all []UnknownOutcome) {
	for k := range s.View.UnknownOnceKeys(s.Workspace) {
		all = append(all, NewUnknownKey(k))
	}
	for _, e := range repair.UnknownSteps(s.View, s.Workspace, "") {
		all = append(all, UnknownOutcome{UnknownStep: archive.NewUnknownStep(s.View, e), RunID: e.Run})
	}
	for _, segment := range s.segments {
		all = append(all, segment.unknown...)
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b UnknownOutcome) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.RunID, b.RunID), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Key, b.Key))
	})
	byRun := map[string][]int{}
	for i, outcome := range all {
		byRun[outcome.RunID] = append(byRun[outcome.RunID], i)
	}
	for run := range s.Runs(nil) {
		for _, i := range byRun[run.ID()] {
			all[i].Run = run
		}
	}
	return all
}

// StepID returns the step that has made the call. Its Run is "" if that is not known.
func (o *UnknownOutcome) StepID() state.StepID { return state.StepID{Run: o.RunID, Number: o.Step} }
