package scheduler

import (
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// What a trigger finds becomes arrivals, and each arrival becomes one run (RULES.md 11).

const (
	// CodeOutdated refuses a look that began with another memory than the trigger has now.
	CodeOutdated = "outdated"
	// arrivalChunk is how many arrivals one transaction starts or removes.
	arrivalChunk = 50
	// arrivalBurst is after how many runs a trigger waits until the latest of them begin. A queued run takes many times the memory of an arrival, and
	// cannot be paused with its trigger.
	arrivalBurst = 1000
	// maxCopied is about how many bytes of a result its followers copy. Larger copies could make the entry of the result itself too large.
	maxCopied = 8 << 10
	// maxTriggered is how many of its runs a trigger remembers.
	maxTriggered = 10
)

// NoteFound hands in what a look has found. Much takes several requests, and nothing of it counts before the last one.
type NoteFound struct {
	Session, Name string
	// Look is the id of the look, and Version that of the trigger with which it began.
	Look    string
	Version int64
	// From is how many things the requests before this one had.
	From  int
	Found []Found
	// Assets are made first. The values of this request and of later ones may refer to them.
	Assets []PersistAsset
	// Last makes the look count. Memory then has the parts that have changed, and Dropped names those that are gone.
	Last    bool
	Memory  []state.Memory
	Dropped []string
}

// Found is the argument of one run, and a few words that say what it is.
type Found struct {
	Argument state.Value
	What     string
}

func (r *NoteFound) session() *string { return &r.Session }

func (r *NoteFound) decide(d *decision) (Answer, error) {
	s := d.Session(r.Session)
	if s == nil || s.State == state.SessionLost || d.archived(s.Workspace) {
		return Answer{}, refuse(CodeFenced, "session %s was lost: what it has found does not count", r.Session)
	}
	old := d.Trigger(s.Workspace, r.Name)
	switch {
	case old != nil && old.Look == r.Look, old != nil && old.Staging == r.Look && r.From < old.Staged:
		return Answer{}, nil // a repeat
	case old == nil || old.Removed || old.Version != r.Version || old.Waiting > 0, r.From > 0 && (old.Staging != r.Look || old.Staged != r.From):
		return Answer{}, refuse(CodeOutdated, "another look came in between, or the trigger was changed")
	}
	t := *old
	t.Untidy = t.Untidy || t.Staging != "" && t.Staging != r.Look
	t.Staging, t.Staged = r.Look, r.From+len(r.Found)
	for i := range r.Assets {
		a, err := d.putAsset(t.Workspace, &r.Assets[i])
		if err != nil {
			return Answer{}, err
		}
		d.touch(a)
	}
	for i, f := range r.Found {
		argument, err := d.resolve(t.Workspace, f.Argument)
		if err != nil {
			return Answer{}, err
		}
		d.Put(&state.Arrival{Workspace: t.Workspace, Trigger: r.Name, Number: t.Started + int64(r.From+i), Argument: argument, What: line(f.What)})
	}
	if r.Last {
		if err := r.remember(d, &t); err != nil {
			return Answer{}, err
		}
		if t.Staged > 0 {
			d.arrived(&t)
		}
		t.Look, t.Waiting, t.Staging, t.Staged = r.Look, t.Staged, "", 0
		t.Version++
	}
	d.Put(&t)
	return Answer{}, nil
}

func (r *NoteFound) remember(d *decision, t *state.Trigger) (err error) {
	t.Memory = slices.DeleteFunc(slices.Clone(t.Memory), func(old state.Memory) bool {
		return slices.Contains(r.Dropped, old.Name) || slices.ContainsFunc(r.Memory, func(m state.Memory) bool { return m.Name == old.Name })
	})
	for _, m := range r.Memory {
		if m.Value, err = d.resolve(t.Workspace, m.Value); err != nil {
			return err
		}
		t.Memory = append(t.Memory, m)
	}
	return nil
}

// followRuns gives the triggers that follow workflows an arrival for each run that an execution has ended: its own, and those that waited for its result
// in the cache.
func (d *decision) followRuns(last *state.Execution) {
	if last.Step != 1 || last.Result.Retry > 0 || !d.AnyFollowers() {
		return
	}
	result := Outcome(&d.View, last.ID())
	if result == nil || result.Type != state.ResultValue && !result.Type.Failed() {
		return
	}
	for _, e := range slices.Collect(Chain(&d.View, last.ID())) {
		if e.Step != 1 || e.ID() != last.ID() && e.Result.Type != state.ResultCached {
			continue
		}
		workflow := e.Module + "/" + e.Target
		for _, old := range slices.Collect(d.Followers(e.Workspace)) {
			if !slices.Contains(old.Source.What, workflow) || old.Source.Failed != result.Type.Failed() || Circle(&d.View, old) != "" {
				continue
			}
			t := *old
			a := &state.Arrival{Workspace: t.Workspace, Trigger: t.Name(), Number: t.Started + int64(t.Waiting), What: e.Run}
			switch {
			case t.Source.Failed:
				a.Argument.Data, _ = json.Marshal(map[string]any{"type": "dict", "items": []string{"run", e.Run, "workflow", workflow, "error", describe(result)}})
			case result.Value == nil || t.Source.Bare:
				a.Argument.Data = []byte("null")
			case len(result.Value.Data)+128*len(result.Value.References) > maxCopied:
				a.ResultOf = last.ID().String()
			default:
				a.Argument = *result.Value
			}
			t.Waiting++
			d.arrived(&t)
			d.Put(a)
			d.Put(&t)
		}
	}
}

// arrivals starts the runs of what triggers have found, as far as the batch has room. The triggers take turns.
func (b *batch) arrivals() {
	if b.NoRuns || b.scratch.View().Paused() {
		return
	}
	for busy := true; busy; {
		busy = false
		for _, t := range slices.Collect(ReadyTriggers(b.scratch.View())) {
			if b.scratch.Bytes() >= 2*state.BatchBytes || !b.workOff(t) {
				b.out.More = true
				return
			}
			busy = true
		}
	}
}

// ReadyTriggers walks the triggers that have arrivals to start or to remove now.
func ReadyTriggers(v *state.View) iter.Seq[*state.Trigger] {
	begun := func(p state.Triggered) bool {
		root := v.Execution(state.ExecutionID{Run: p.Run, Step: 1, Attempt: 1})
		return root == nil || root.Result != nil || root.Session != "" || !root.Due
	}
	return func(yield func(*state.Trigger) bool) {
		for t := range v.BusyTriggers() {
			held := t.Waiting > 0 && t.Started > 0 && t.Started%arrivalBurst == 0 && !slices.ContainsFunc(t.Past, begun)
			if !held && !yield(t) {
				return
			}
		}
	}
}

// workOff starts or removes some arrivals of a trigger. It is false if the batch is full. If a run cannot be started, the trigger is paused, so that it
// does not hold up the others.
func (b *batch) workOff(t *state.Trigger) bool {
	err := b.try(func(d *decision) error { return d.workOff(*t, arrivalChunk) })
	if err != nil {
		err = b.try(func(d *decision) error { return d.workOff(*t, 1) })
	}
	if err != nil && !errors.Is(err, state.ErrBatchFull) {
		paused := *t
		paused.Paused, paused.Untidy, paused.Reason = true, false, "no run can be started: "+asError(err).Message
		err = b.try(func(d *decision) error { d.Put(&paused); return nil })
	}
	return err == nil
}

func (d *decision) workOff(t state.Trigger, most int) error {
	if t.Waiting > 0 {
		most = min(most, t.Waiting, arrivalBurst-int(t.Started%arrivalBurst))
	}
	var some []*state.Arrival
	for a := range d.Arrivals(&t) {
		if some = append(some, a); len(some) == most {
			break
		}
	}
	if t.Waiting == 0 {
		t.Untidy = len(some) == most
	} else if len(some) == 0 {
		panic("trigger " + t.Name() + " waits for arrivals that do not exist")
	}
	for _, a := range some {
		if t.Waiting > 0 {
			if err := d.startArrival(&t, a); err != nil {
				return err
			}
		}
		d.Delete(a)
	}
	d.Put(&t)
	return nil
}

// startArrival starts the run of an arrival. Its labels say which trigger has started it, and for which file or after which run.
func (d *decision) startArrival(t *state.Trigger, a *state.Arrival) error {
	r := &SubmitRun{Workspace: t.Workspace, Module: t.Module, Target: t.Target, Labels: state.Labels{"trigger": t.Source.Kind}}
	if !t.Source.Bare {
		r.Arguments = []state.Value{a.Argument}
	}
	if id, ok := state.ParseExecutionID(a.ResultOf); ok && !t.Source.Bare {
		result := Outcome(&d.View, id)
		if result == nil || result.Value == nil {
			return refuse(CodeNotFound, "the large result of run %s was archived meanwhile: start its follower by hand, and have the trigger forget", id.Run)
		}
		r.Arguments[0] = *result.Value
	}
	cause := state.Labels{}
	switch s := &t.Source; {
	case s.Kind == state.SourceFinished:
		cause["after"] = a.What
	case s.Kind == state.SourceFiles && s.Batch == 0:
		cause["file"] = a.What[strings.LastIndexByte(a.What, '/')+1:]
	}
	if CheckLabels(cause) == nil && !strings.HasSuffix(a.What, "…") {
		r.Labels = r.Labels.With(cause)
	}
	if t.Source.Node != "" && !t.Source.Copy && !t.Source.Bare { // its paths mean nothing elsewhere
		r.Requires = state.Tags{}
		maps.Copy(r.Requires, d.options(t.Workspace, t.Module, t.Target, state.Options{}, nil).Requires)
		r.Requires["node"] = []string{NodeTag(t.Source.Node)}
	}
	run, err := r.start(d, nil)
	if err != nil {
		return err
	}
	t.Waiting--
	t.Started++
	root := *d.Execution(state.ExecutionID{Run: run, Step: 1, Attempt: 1})
	root.Order = t.Started
	d.Put(&root)
	t.Past = append(slices.Clone(t.Past[max(0, len(t.Past)+1-maxTriggered):]), state.Triggered{At: d.now, Run: run, What: a.What})
	return nil
}
