package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// noCircles refuses modules with workflows that would start each other for ever.
func (d *decision) noCircles(workspace string, modules []ModuleManifest) error {
	for _, m := range modules {
		for t := range d.DeclaredTriggers(workspace, m.Module) {
			if why := Circle(&d.View, t); why != "" {
				return refuse(CodeBadRequest, "%s", why)
			}
		}
	}
	return nil
}

// outdate makes the looks void that are under way.
func outdate(t *state.Trigger) {
	t.Version++
	t.Untidy = t.Untidy || t.Staging != ""
	t.Staging, t.Staged = "", 0
}

// Circle says in a sentence that a trigger follows its own runs through others, "" if it does not. Such a trigger starts nothing.
func Circle(v *state.View, t *state.Trigger) string {
	if path := circle(v, t, []string{t.Name()}, map[string]bool{}); path != nil {
		return "these workflows would start each other for ever: " + strings.Join(path, " after ")
	}
	return ""
}

// circle goes on from a path of workflows that follow each other until it is back at the first one; nil if it never is.
func circle(v *state.View, t *state.Trigger, path []string, seen map[string]bool) []string {
	if t == nil || t.Removed || t.Source.Kind != state.SourceFinished || seen[t.Name()] {
		return nil
	}
	seen[t.Name()] = true
	for _, before := range t.Source.What {
		longer := append(slices.Clone(path), before)
		if before == path[0] {
			return longer
		}
		if found := circle(v, v.Trigger(t.Workspace, before), longer, seen); found != nil {
			return found
		}
	}
	return nil
}

// NoTrigger refuses the name of a trigger that does not exist.
func NoTrigger(name string) *Error {
	return &Error{Code: CodeNotFound, Message: "there is no trigger " + name, Hint: "'coflux triggers' shows those that exist"}
}

// onTrigger changes a copy of a trigger, once for each request id.
func (d *decision) onTrigger(requestID, workspace, name string, change func(*state.Trigger) error) (Answer, error) {
	return d.change(requestID, workspace, func(*state.Workspace) error {
		old := d.Trigger(workspace, name)
		if old == nil || old.Removed {
			return NoTrigger(name)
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

// PauseTrigger pauses a trigger or resumes it. A paused one neither looks nor starts runs for what it has found before.
type PauseTrigger struct {
	// RequestID is a ULID: a repeat with the same one changes nothing, however late it comes. May be empty.
	RequestID, Workspace, Name string
	Resume                     bool
}

func (r *PauseTrigger) decide(d *decision) (Answer, error) {
	return d.onTrigger(r.RequestID, r.Workspace, r.Name, func(t *state.Trigger) error {
		if t.Paused == !r.Resume {
			return nil
		}
		if r.Resume && t.Successor != "" {
			if err := d.takeBack(t); err != nil {
				return err
			}
		}
		t.Paused, t.PausedBy, t.Reason, t.Trouble = !r.Resume, "", "", ""
		if t.Paused {
			t.PausedBy = d.author()
		}
		return nil
	})
}

// ForgetTrigger empties the memory of a trigger, and drops what it has found and not started yet. Everything is new to its next look.
type ForgetTrigger struct {
	RequestID, Workspace, Name string // as in PauseTrigger
}

func (r *ForgetTrigger) decide(d *decision) (Answer, error) {
	return d.onTrigger(r.RequestID, r.Workspace, r.Name, func(t *state.Trigger) error {
		outdate(t)
		t.Untidy = t.Untidy || t.Waiting > 0
		t.Memory, t.Waiting, t.Look = nil, 0, state.Forgotten
		return nil
	})
}

// NoteTrouble says why the looks of a trigger fail, or with "" that they succeed again. The leader makes this request itself.
type NoteTrouble struct {
	Workspace, Name, Trouble string
}

func (r *NoteTrouble) decide(d *decision) (Answer, error) {
	return d.onTrigger("", r.Workspace, r.Name, func(t *state.Trigger) error {
		if t.Active() {
			t.Trouble = line(r.Trouble)
		}
		return nil
	})
}

// Lookers gives the sessions that may look for a trigger: their own code declares the same source, and they have its tags. Without any, why says the reason.
// It is only a pause (waits) if they are drained or stop.
func Lookers(v *state.View, t *state.Trigger) (able []*state.Session, why string, waits bool) {
	class := state.Class{Workspace: t.Workspace, Module: t.Module, Target: t.Target, Type: state.TypeWorkflow, Code: v.CodeFor(t.Workspace, t.Module)}
	class.Requires = state.Tags(t.Source.Requires).Text()
	required, digest := state.ParseRequires(class.Requires), t.Source.Digest()
	declares := func(d state.DeclaredTarget) bool {
		return d.Trigger == digest && d.Class(t.Workspace) == class.Untagged()
	}
	var leaves []*state.Session
	for s := range v.SessionsByWorkspace(t.Workspace) {
		lacks := func(r state.Requirement) bool { return !provides(s, r) }
		switch {
		case s.State == state.SessionLost || slices.ContainsFunc(required, lacks) || !slices.ContainsFunc(s.Targets, declares):
		case t.Source.Node == "" && !accepts(s, required):
		case s.State == state.SessionOpen:
			able = append(able, s)
		default:
			leaves = append(leaves, s)
		}
	}
	switch {
	case len(able) > 0:
		return able, "", false
	case len(leaves) > 0:
		return nil, "the only nodes that can poll " + leaving(leaves), true
	}
	if why = NoSession(v, class); why == "" {
		why = "the nodes that could poll have other code of the module " + t.Module + " than the newest, or an older version of coflux-node"
	}
	return nil, why, false
}

// troubledTriggers finds the triggers that cannot poll, or whose runs cannot be started.
func (w *watcher) troubledTriggers(_ int64, found map[string]AlertEvent) {
	for t := range w.AllTriggers() {
		text := "trigger " + t.Name() + " cannot poll: " + t.Trouble
		if t.Reason != "" {
			text = "trigger " + t.Name() + " is paused: " + t.Reason
		}
		if t.Trouble+t.Reason != "" && !t.Removed && !w.archived(t.Workspace) && w.covers(t.Workspace, t.Module, t.Target) {
			found["trigger "+t.Workspace+" "+t.Name()] = AlertEvent{Kind: AlertTrigger, At: w.now, Workspace: w.nameOf(t.Workspace), Workflow: t.Name(), Text: line(text)}
		}
	}
}
