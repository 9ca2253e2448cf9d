package triggers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// CodeTriggerRenamed is the error code for a deployment with ConfirmRenames whose triggers appear
// to have been renamed. The details map the new names of the triggers to the old ones.
const CodeTriggerRenamed = "trigger_renamed"

// MaxMovedEvents is the maximum number of events that can move to a renamed trigger, because they
// move in one transaction.
const MaxMovedEvents = 200

// redeclaration holds the trigger rows that a registration changes. Nothing is written until all of
// them are known, so that the view still shows the triggers as they were before the registration
// (../RULES.md 11).
type redeclaration struct {
	*core.Decision
	core.Registration
	workspace string
	modules   map[string]bool
	rows      map[string]*state.Trigger // by name
	// from maps the name of a row to the trigger whose state it takes over.
	from map[string]*state.Trigger
}

// DeclareTriggers adds, updates and removes triggers to match those that the modules' code
// declares. A trigger keeps its state across any change, so that new code does not start duplicate
// runs.
func DeclareTriggers(d *core.Decision, workspace string, modules []core.ModuleManifest, opts core.Registration) error {
	r := &redeclaration{Decision: d, Registration: opts, workspace: workspace,
		modules: map[string]bool{}, rows: map[string]*state.Trigger{}, from: map[string]*state.Trigger{}}
	for _, m := range modules {
		r.modules[m.Module] = true
		r.compare(m)
	}
	if err := r.findDefiniteRenames(); err != nil {
		return err
	}
	if err := r.guessRenames(); err != nil {
		return err
	}
	return r.write()
}

func (r *redeclaration) compare(m core.ModuleManifest) {
	declared := map[string]bool{}
	for _, w := range m.Workflows {
		if declared[w.Name] = w.Trigger != nil; w.Trigger == nil {
			continue
		}
		t := &state.Trigger{Workspace: r.workspace, Module: m.Module, Target: w.Name, Paused: r.Paused}
		if old := r.Trigger(r.workspace, t.Name()); old != nil {
			if !old.Removed && old.Source.Digest() == w.Trigger.Digest() {
				continue
			}
			*t = *old
		}
		t.Source, t.Removed, t.LastError = *w.Trigger, false, ""
		invalidatePolls(t)
		dropUnwatchedSuccesses(t)
		r.rows[t.Name()] = t
	}
	for old := range r.DeclaredTriggers(r.workspace, m.Module) {
		if !old.Removed && !declared[old.Target] {
			t := *old
			t.Removed, t.LastError = true, ""
			r.rows[t.Name()] = &t
		}
	}
}

// declared returns the changed rows that are not removed, by name.
func (r *redeclaration) declared() (rows []*state.Trigger) {
	for _, name := range slices.Sorted(maps.Keys(r.rows)) {
		if t := r.rows[name]; !t.Removed {
			rows = append(rows, t)
		}
	}
	return rows
}

// updatedTrigger returns a trigger as it will be after the registration.
func (r *redeclaration) updatedTrigger(t *state.Trigger) *state.Trigger {
	return cmp.Or(r.rows[t.Name()], t)
}

// findDefiniteRenames finds the unambiguous renames: renames of triggers with name=, and renames
// that undo an earlier one, as a rollback does.
func (r *redeclaration) findDefiniteRenames() error {
	claimed := map[string]string{}
	for _, t := range r.declared() {
		old, name := r.Trigger(r.workspace, t.Name()), t.Source.Name
		if old != nil && old.Removed && (name == "" || name == old.Source.Name) {
			if last := lastSuccessor(r.Decision, old); last != nil && r.updatedTrigger(last).Removed {
				r.from[t.Name()] = last
			}
		}
		if name == "" || old != nil && !old.Removed && old.Source.Name == name {
			continue
		}
		conflict, holder := claimed[name], stateHolder(r.Decision, r.workspace, name)
		if holder != nil && holder.Name() != t.Name() {
			r.from[t.Name()] = holder
			// A node registers only the modules that it currently has, so a renamed module is never
			// removed.
			if h := r.updatedTrigger(holder); !h.Removed && h.Source.Name == name && (r.Node == "" || r.modules[h.Module]) {
				conflict = h.Name()
			}
		}
		if conflict != "" {
			return core.Refuse(core.CodeBadRequest, "the triggers of %s and %s both have name=%q: use a unique name for each", conflict, t.Name(), name)
		}
		claimed[name] = t.Name()
	}
	return nil
}

// stateHolder returns the trigger that holds the current state for a name=, or nil.
func stateHolder(d *core.Decision, workspace, name string) *state.Trigger {
	for t := range d.Triggers(workspace) {
		if t.Source.Name == name && t.Successor == "" {
			return t
		}
	}
	return nil
}

// lastSuccessor returns the trigger that now holds the state of t, or nil if it was never
// transferred.
func lastSuccessor(d *core.Decision, t *state.Trigger) (last *state.Trigger) {
	for seen := map[string]bool{t.Name(): true}; t.Successor != "" && !seen[t.Successor]; last = t {
		seen[t.Successor] = true
		if t = d.Trigger(t.Workspace, t.Successor); t == nil {
			break
		}
	}
	return last
}

// guessRenames finds the added triggers that appear to be existing ones under a new name.
func (r *redeclaration) guessRenames() error {
	added := slices.DeleteFunc(r.declared(), func(t *state.Trigger) bool {
		old := r.Trigger(r.workspace, t.Name())
		return r.from[t.Name()] != nil || old != nil && !old.Removed
	})
	if len(added) == 0 {
		return nil
	}
	predecessors := slices.Collect(maps.Values(r.from))
	others := slices.DeleteFunc(slices.Collect(r.Triggers(r.workspace)), func(t *state.Trigger) bool {
		stateless := len(t.State) == 0 && len(t.Succeeded) == 0 && !t.Paused && t.Waiting == 0
		stateless = stateless && !hasUnmatched(&r.View, t)
		return stateless || t.Successor != "" || slices.Contains(predecessors, t)
	})
	// Triggers that this registration removes come first, followed by those that have run most
	// recently.
	slices.SortStableFunc(others, func(a, b *state.Trigger) int { return cmp.Compare(latestRun(b), latestRun(a)) })
	guesses := map[string]string{}
	isUnmatched := func(t *state.Trigger) bool { return guesses[t.Name()] == "" && r.from[t.Name()] == nil }
	isAmbiguous := false
	for _, current := range []bool{true, false} {
		for minSimilarity := sameInputAndTarget; minSimilarity > dissimilar; minSimilarity-- {
			for _, t := range added {
				if !isUnmatched(t) {
					continue
				}
				i := slices.IndexFunc(others, func(other *state.Trigger) bool {
					return other.Removed != current && r.similarity(t, other) >= minSimilarity
				})
				if i < 0 {
					continue
				}
				isRival := func(u *state.Trigger) bool {
					return u != t && isUnmatched(u) && r.similarity(u, others[i]) >= minSimilarity
				}
				isAlternative := func(other *state.Trigger) bool {
					return !other.Removed && r.similarity(t, other) >= minSimilarity
				}
				hasRivals := slices.ContainsFunc(added, isRival) || slices.ContainsFunc(others[i+1:], isAlternative)
				if current && hasRivals {
					if r.ConfirmRenames || r.CarryOver {
						return ambiguousRename(t, others[i])
					}
					isAmbiguous = true
				}
				if r.CarryOver || (!isAmbiguous && r.isRenamed(t, others[i])) {
					r.from[t.Name()] = others[i]
				} else {
					guesses[t.Name()] = others[i].Name()
					t.PossiblePredecessor = others[i].Name()
				}
				others = slices.Delete(others, i, i+1)
			}
		}
	}
	if len(guesses) == 0 || !r.ConfirmRenames {
		return nil
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(guesses)) {
		pairs = append(pairs, guesses[name]+" to "+name)
	}
	return &core.Error{
		Code:    CodeTriggerRenamed,
		Message: "triggers may have been renamed: " + strings.Join(pairs, ", "),
		Details: guesses,
		Hint:    "repeat the request with carryOver to keep their state, or without confirmRenames to start them with no state",
	}
}

// ambiguousRename refuses to guess, because swapped states would repeat events and skip them.
func ambiguousRename(t, other *state.Trigger) error {
	err := core.Refuse(core.CodeBadRequest,
		"trigger %s may be %s under a new name, but several triggers fit equally well", t.Name(), other.Name())
	err.Hint = "rename or add one of them in each deploy, or first deploy a name= for each. " +
		"--carry-over=false starts them without state or pause, so that their events run again"
	return err
}

// isRenamed reports whether t takes over the state of a similar trigger without a decision. That one
// must disappear as t appears. The cursor of an unrelated function could make t skip events, whereas a
// record of files applies only to those files.
func (r *redeclaration) isRenamed(t, other *state.Trigger) bool {
	isRemovedNow := !other.Removed && r.updatedTrigger(other).Removed
	return isRemovedNow && (r.similarity(t, other) > sameKind || t.Source.Kind == state.SourceFiles)
}

func latestRun(t *state.Trigger) int64 {
	if len(t.History) == 0 {
		return 0
	}
	return t.History[len(t.History)-1].At
}

// Degrees of similarity between an added trigger and an existing one.
const (
	dissimilar = iota
	sameKind
	sameTarget
	sameInput
	sameInputAndTarget
)

func (r *redeclaration) similarity(t, other *state.Trigger) int {
	a, b := &t.Source, &other.Source
	removedNow := !other.Removed && r.updatedTrigger(other).Removed
	sharesInput := slices.ContainsFunc(a.What, func(source string) bool { return slices.Contains(b.What, source) })
	switch {
	case a.Kind != b.Kind || a.Failed != b.Failed || a.Name != "" && b.Name != "":
		return dissimilar
	case !removedNow && r.Trigger(r.workspace, t.Name()) != nil: // it is re-added with its own state
		return dissimilar
	case !removedNow && !other.Removed && (r.Node == "" || t.Target != other.Target): // see findDefiniteRenames
		return dissimilar
	case sharesInput && t.Target == other.Target:
		return sameInputAndTarget
	case sharesInput:
		return sameInput
	case !removedNow:
		return dissimilar
	case t.Target == other.Target:
		return sameTarget
	case a.Kind == state.SourceFunction && t.Module == other.Module, a.Kind == state.SourceFiles && shareDirectory(a.What, b.What):
		return sameKind
	}
	return dissimilar
}

// shareDirectory reports whether two lists of patterns have a directory in common.
func shareDirectory(a, b []string) bool {
	directory := func(pattern string) string {
		if at := strings.IndexAny(pattern, "*?["); at >= 0 {
			pattern = pattern[:strings.LastIndexByte(pattern[:at], '/')+1]
		}
		return strings.TrimSuffix(pattern, "/")
	}
	return slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool { return directory(x) == directory(y) })
	})
}

func (r *redeclaration) write() error {
	var moves []handover
	for _, t := range r.declared() {
		from := r.from[t.Name()]
		if from == nil {
			if old := r.Trigger(r.workspace, t.Name()); old != nil && (old.Removed || old.Source.Name != t.Source.Name) {
				t.Successor = ""
			}
			continue
		}
		h, err := prepareHandover(r.Decision, from, t)
		if err != nil {
			return err
		}
		moves = append(moves, h)
	}
	for _, h := range moves { // first, because two triggers may swap their names
		source := *r.updatedTrigger(h.from)
		h.release(r.Decision, &source)
		r.rows[source.Name()] = &source
	}
	for _, h := range moves {
		h.complete(r.Decision, r.rows[h.to])
	}
	for _, name := range slices.Sorted(maps.Keys(r.rows)) {
		t := r.rows[name]
		if old := cmp.Or(r.from[name], r.Trigger(r.workspace, name)); old == nil || old.Removed || !schedules.SamePlan(expectPlan(&old.Source), expectPlan(&t.Source)) {
			resetDeadline(r.Decision, t)
		}
		r.Put(t)
	}
	return nil
}

// handover moves the state of one trigger to another.
type handover struct {
	from *state.Trigger
	to   string
	// events are the source trigger's events, and stale are the events that the destination trigger
	// had before the handover.
	events, stale []*state.TriggerEvent
}

func prepareHandover(d *core.Decision, from, to *state.Trigger) (handover, error) {
	h := handover{from: from, to: to.Name()}
	for t, list := range map[*state.Trigger]*[]*state.TriggerEvent{from: &h.events, to: &h.stale} {
		for event := range d.TriggerEvents(t) {
			if *list = append(*list, event); len(*list) > MaxMovedEvents {
				break
			}
		}
	}
	if len(h.events)+len(h.stale) > MaxMovedEvents {
		return h, &core.Error{Code: core.CodeBadRequest,
			Message: fmt.Sprintf("trigger %s cannot be renamed to %s yet: more than %d of its events are waiting for their runs", from.Name(), h.to, MaxMovedEvents),
			Hint:    "keep the old name until these runs have started; resume the trigger if it is paused"}
	}
	return h, nil
}

// release updates the row that the state is moved from. The row keeps a copy, so that no state is
// lost if the rename was a mistake.
func (h handover) release(d *core.Decision, source *state.Trigger) {
	for _, event := range h.events {
		d.Delete(event)
	}
	for _, staleEvent := range h.stale {
		if stored := d.TriggerEvent(staleEvent); stored != nil { // unless another handover has taken it
			d.Delete(stored)
		}
	}
	invalidatePolls(source)
	source.Waiting, source.HasOrphans = 0, false
	switch {
	case source.Removed:
		source.Successor = h.to
	case source.Source.Name == h.from.Source.Name:
		source.Successor, source.Paused, source.PausedBy = h.to, true, ""
		source.Reason = fmt.Sprintf("%s has taken over its name %q and its state", h.to, source.Source.Name)
	}
}

func (h handover) complete(d *core.Decision, t *state.Trigger) {
	from := h.from
	t.State, t.LastPoll, t.Waiting, t.Started, t.History = from.State, from.LastPoll, from.Waiting, from.Started, from.History
	t.Succeeded = from.Succeeded
	dropUnwatchedSuccesses(t)
	inheritUnmatched(d, from, t)
	t.ExpectingSince, t.LastEventAt, t.Late = from.ExpectingSince, from.LastEventAt, from.Late
	t.Paused, t.PausedBy, t.Reason = from.Paused, from.PausedBy, from.Reason
	t.WasActive = from.WasActive
	t.Successor, t.PossiblePredecessor, t.HasOrphans = "", "", false
	for _, event := range h.events[:from.Waiting] { // the rest belong to uncommitted polls
		moved := *event
		moved.Trigger = t.Name()
		d.Put(&moved)
	}
}

// reclaimState moves the state associated with a name= back to a trigger that lost it to another
// module.
func reclaimState(d *core.Decision, t *state.Trigger) error {
	holder := stateHolder(d, t.Workspace, t.Source.Name)
	if t.Source.Name == "" || holder == nil {
		t.Successor = ""
		return nil
	}
	h, err := prepareHandover(d, holder, t)
	if err != nil {
		return err
	}
	source := *holder
	h.release(d, &source)
	d.Put(&source)
	invalidatePolls(t)
	h.complete(d, t)
	return nil
}
