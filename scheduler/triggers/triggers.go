package triggers

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CheckTriggerCycles refuses modules with workflows that would start each other forever.
func CheckTriggerCycles(d *core.Decision, workspace string, modules []core.ModuleManifest) error {
	for _, m := range modules {
		for t := range d.DeclaredTriggers(workspace, m.Module) {
			if cycle := TriggerCycle(&d.View, t); cycle != "" {
				return core.Refuse(core.CodeBadRequest, "%s", cycle)
			}
		}
	}
	return nil
}

// invalidatePolls invalidates the polls of t that are in progress.
func invalidatePolls(t *state.Trigger) {
	t.Version++
	t.HasOrphans = t.HasOrphans || t.Staging != ""
	t.Staging, t.Staged = "", 0
}

// TriggerCycle returns a message if a trigger would be fired by its own runs through other
// triggers, or "" if it does not. Such a trigger starts no runs.
func TriggerCycle(v *state.View, t *state.Trigger) string {
	if path := findTriggerCycle(v, t, []string{t.Name()}, map[string]bool{}); path != nil {
		return "these workflows would start each other forever: " + strings.Join(path, " after ")
	}
	return ""
}

// findTriggerCycle extends a path of workflows through their upstream workflows until it returns to
// its start. It returns nil if there is no cycle.
func findTriggerCycle(v *state.View, t *state.Trigger, path []string, seen map[string]bool) []string {
	if t == nil || t.Removed || t.Source.Kind != state.SourceFinished || seen[t.Name()] {
		return nil
	}
	seen[t.Name()] = true
	for _, upstream := range t.Source.What {
		extended := append(slices.Clone(path), upstream)
		if upstream == path[0] {
			return extended
		}
		if found := findTriggerCycle(v, v.Trigger(t.Workspace, upstream), extended, seen); found != nil {
			return found
		}
	}
	return nil
}

// TriggerNotFound returns the error for a trigger that does not exist.
func TriggerNotFound(name string) *core.Error {
	return &core.Error{Code: core.CodeNotFound, Message: "trigger " + name + " does not exist", Hint: "'coflux triggers' lists the existing triggers"}
}

// updateTrigger applies a change to a copy of a trigger, once per request ID.
func updateTrigger(
	d *core.Decision,
	requestID, workspace, name string,
	change func(*state.Trigger) error,
) (core.WorkspaceResponse, error) {
	return d.ChangeWorkspace(requestID, workspace, func(*state.Workspace) error {
		old := d.Trigger(workspace, name)
		if old == nil || old.Removed {
			return TriggerNotFound(name)
		}
		t := *old
		if err := change(&t); err != nil {
			return err
		}
		if !state.Equal(old, &t) {
			d.Put(&t)
		}
		return nil
	})
}

// PauseTrigger pauses or resumes a trigger. A paused trigger neither polls nor starts runs for
// events found earlier.
type PauseTrigger struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect, however
	// late it arrives.
	RequestID, Workspace, Name string
	Resume                     bool
	// Existing, if set, decides whether the existing items of new_rows or new_mail start runs.
	Existing *bool `codec:",omitempty"`
}

func (r *PauseTrigger) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return updateTrigger(d, r.RequestID, r.Workspace, r.Name, func(t *state.Trigger) error {
		if err := setPaused(d, t, !r.Resume); err != nil || r.Existing == nil {
			return err
		}
		return chooseExisting(t, *r.Existing)
	})
}

func setPaused(d *core.Decision, t *state.Trigger, paused bool) error {
	if t.Paused == paused {
		return nil
	}
	if !paused && t.Successor != "" {
		if err := reclaimState(d, t); err != nil {
			return err
		}
	}
	t.Paused = paused
	t.PausedBy = ""
	t.Reason = ""
	t.LastError = ""
	if t.Paused {
		t.PausedBy = d.Author()
		t.WasActive = true
	}
	return nil
}

// ResetTrigger clears the state of a trigger and drops its pending events. Its next poll treats
// everything as new.
type ResetTrigger struct {
	RequestID, Workspace, Name string // as in PauseTrigger
}

func (r *ResetTrigger) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return updateTrigger(d, r.RequestID, r.Workspace, r.Name, func(t *state.Trigger) error {
		invalidatePolls(t)
		t.HasOrphans = t.HasOrphans || t.Waiting > 0
		t.State, t.Succeeded, t.Waiting, t.LastPoll = nil, nil, 0, state.LastPollCleared
		forgetSuccesses(d, t)
		return nil
	})
}

// NotePollError records why the polls of a trigger fail or, with an empty string, that they succeed
// again. Trouble is the error message. The leader issues this request itself.
type NotePollError struct {
	Workspace, Name, Trouble string
}

func (r *NotePollError) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return updateTrigger(d, "", r.Workspace, r.Name, func(t *state.Trigger) error {
		if t.Active() {
			t.LastError = query.TruncateLine(r.Trouble)
		}
		return nil
	})
}

// PollCandidates returns the sessions that may poll a trigger: those whose own code declares the
// same source and that have its tags. If there are none, reason explains why, and temporary reports
// that this is only because the sessions are drained, stopping or installing the code.
func PollCandidates(v *state.View, t *state.Trigger) (eligible []*state.Session, reason string, temporary bool) {
	class := state.Class{Workspace: t.Workspace, Module: t.Module, Target: t.Target, Type: state.TypeWorkflow, Code: v.CodeForModule(t.Workspace, t.Module)}
	class.Requires = state.Tags(t.Source.Requires).Canonical()
	digest := t.Source.Digest()
	declares := func(d state.DeclaredTarget) bool {
		return d.Trigger == digest && d.Class(t.Workspace) == class.Untagged()
	}
	var draining []*state.Session
	for s := range v.SessionsByWorkspace(t.Workspace) {
		switch {
		case s.State == state.SessionLost || !slices.ContainsFunc(s.Targets, declares) || !HasTagsToPoll(s, t):
		case s.State == state.SessionOpen:
			eligible = append(eligible, s)
		default:
			draining = append(draining, s)
		}
	}
	switch {
	case len(eligible) > 0:
		return eligible, "", false
	case len(draining) > 0:
		return nil, "the only nodes that can poll " + query.DrainingReason(draining), true
	}
	for _, s := range query.StandbyWorkers(v, class) {
		if s.State == state.SessionOpen && HasTagsToPoll(s, t) {
			return nil, "worker " + s.NodeName + " is installing the code", true
		}
	}
	if reason = query.NoSessionReason(v, class); reason == "" {
		reason = "the nodes that could poll do not have the latest code for module " + t.Module
	}
	return nil, reason, false
}

// HasTagsToPoll reports whether the tags of a session allow it to poll a trigger.
func HasTagsToPoll(s *state.Session, t *state.Trigger) bool {
	required := state.ParseRequires(state.Tags(t.Source.Requires).Canonical())
	lacks := func(r state.Requirement) bool { return !query.Provides(s, r) }
	return !slices.ContainsFunc(required, lacks) && (t.Source.Node != "" || query.Accepts(s, required))
}
