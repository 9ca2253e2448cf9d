package triggers

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The results of a trigger's polls become trigger events, and each event becomes one run
// (../RULES.md 11).

const (
	// CodeOutdated is the error code for a poll that started with a different trigger state than
	// the current one.
	CodeOutdated = "outdated"
	// TriggerEventChunk is how many events one transaction starts or removes.
	TriggerEventChunk = 50
	// TriggerEventBurst is the number of runs after which a trigger waits for the latest of them to
	// start. A queued run uses many times more memory than an event, and cannot be paused with its
	// trigger.
	TriggerEventBurst = 1000
	// maxCopiedResultBytes is the approximate maximum size, in bytes, of a result that is copied
	// into the events of completion triggers. Larger copies could make the result's own entry too
	// large.
	maxCopiedResultBytes = 8 << 10
	// maxTriggerHistory is how many of its latest runs a trigger records.
	maxTriggerHistory = 10
)

// NoteFound commits the result of a poll. A large result spans several requests, and none of it
// takes effect before the last one.
type NoteFound struct {
	Session, Name string
	// Look is the ID of the poll, and Version the version of the trigger when the poll started.
	Look    string
	Version int64
	// From is the number of items in the preceding requests.
	From  int
	Found []Found
	// Assets are created first. The values in this request and later ones may refer to them.
	Assets []assets.PersistAsset
	// Last commits the poll. Memory (the trigger state) then holds the parts of the state that have
	// changed, and Dropped names the parts that were removed.
	Last    bool
	Memory  []state.TriggerStatePart
	Dropped []string
	// Files is as in state.Trigger.
	Files int `codec:",omitempty"`
}

// Found is a trigger event from a poll: the argument of one run, with a brief description in What.
type Found struct {
	Argument state.Value
	What     string
}

func (r *NoteFound) SessionField() *string { return &r.Session }

func (r *NoteFound) Decide(d *core.Decision) (core.NoResponse, error) {
	s := d.Session(r.Session)
	if s == nil || s.State == state.SessionLost || d.Archived(s.Workspace) {
		return core.NoResponse{}, core.Refuse(core.CodeFenced, "session %s was lost: its poll result is discarded",
			r.Session)
	}
	old := d.Trigger(s.Workspace, r.Name)
	switch {
	case old != nil && old.LastPoll == r.Look, old != nil && old.Staging == r.Look && r.From < old.Staged:
		return core.NoResponse{}, nil // a duplicate
	case old == nil || old.Removed || old.Version != r.Version || old.Waiting > 0, r.From > 0 && (old.Staging != r.Look || old.Staged != r.From):
		return core.NoResponse{}, core.Refuse(CodeOutdated,
			"another poll completed in the meantime, or the trigger was changed")
	}
	t := *old
	t.HasOrphans = t.HasOrphans || t.Staging != "" && t.Staging != r.Look
	t.Staging, t.Staged = r.Look, r.From+len(r.Found)
	for i := range r.Assets {
		a, err := assets.PutAsset(d, t.Workspace, &r.Assets[i])
		if err != nil {
			return core.NoResponse{}, err
		}
		d.Touch(a)
	}
	for i, f := range r.Found {
		argument, err := d.Resolve(t.Workspace, f.Argument)
		if err != nil {
			return core.NoResponse{}, err
		}
		d.Put(&state.TriggerEvent{Workspace: t.Workspace, Trigger: r.Name, Number: t.Started + int64(r.From+i), Argument: argument, Description: query.TruncateLine(f.What)})
	}
	if r.Last {
		if err := r.updateState(d, &t); err != nil {
			return core.NoResponse{}, err
		}
		if t.Staged > 0 {
			recordEventTime(d, &t)
		}
		t.LastPoll, t.Waiting, t.Staging, t.Staged = r.Look, t.Staged, "", 0
		t.Files = r.Files
		t.Version++
	}
	d.Put(&t)
	return core.NoResponse{}, nil
}

func (r *NoteFound) updateState(d *core.Decision, t *state.Trigger) (err error) {
	t.State = slices.DeleteFunc(slices.Clone(t.State), func(old state.TriggerStatePart) bool {
		return slices.Contains(r.Dropped, old.Name) || slices.ContainsFunc(r.Memory, func(m state.TriggerStatePart) bool { return m.Name == old.Name })
	})
	for _, m := range r.Memory {
		if m.Value, err = d.Resolve(t.Workspace, m.Value); err != nil {
			return err
		}
		t.State = append(t.State, m)
	}
	return nil
}

// StartTriggeredRuns starts runs for pending trigger events while the batch has room. Triggers are
// served round-robin.
func StartTriggeredRuns(b *core.Batch) {
	if b.NoRuns || b.Scratch.View().Paused() {
		return
	}
	for busy := true; busy; {
		busy = false
		for _, t := range slices.Collect(ReadyTriggers(b.Scratch.View())) {
			if b.Scratch.Bytes() >= 2*state.BatchBytes || !startPending(b, t) {
				b.Out.More = true
				return
			}
			busy = true
		}
	}
}

// ReadyTriggers yields the triggers that have events to start or remove now.
func ReadyTriggers(v *state.View) iter.Seq[*state.Trigger] {
	started := func(p state.TriggeredRun) bool {
		root := v.Execution(state.ExecutionID{Run: p.Run, Step: 1, Attempt: 1})
		return root == nil || root.Result != nil || root.Session != "" || !root.Due
	}
	return func(yield func(*state.Trigger) bool) {
		for t := range v.TriggersWithPendingWork() {
			throttled := t.Waiting > 0 && t.Started > 0 && t.Started%TriggerEventBurst == 0 && !slices.ContainsFunc(t.History, started)
			if !throttled && !yield(t) {
				return
			}
		}
	}
}

// startPending starts or removes some events of a trigger. It returns false if the batch is full.
// If a run cannot be started, the trigger is paused, so that it does not block the others.
func startPending(b *core.Batch, t *state.Trigger) bool {
	err := b.Try(func(d *core.Decision) error { return startPendingEvents(d, *t, TriggerEventChunk) })
	if err != nil {
		err = b.Try(func(d *core.Decision) error { return startPendingEvents(d, *t, 1) })
	}
	if err != nil && !errors.Is(err, state.ErrBatchFull) {
		paused := *t
		paused.Paused, paused.HasOrphans, paused.Reason = true, false, "cannot start a run: "+core.AsError(err).Message
		err = b.Try(func(d *core.Decision) error { d.Put(&paused); return nil })
	}
	return err == nil
}

func startPendingEvents(d *core.Decision, t state.Trigger, limit int) error {
	if t.Waiting > 0 {
		limit = min(limit, t.Waiting, TriggerEventBurst-int(t.Started%TriggerEventBurst))
	}
	var events []*state.TriggerEvent
	for event := range d.TriggerEvents(&t) {
		if events = append(events, event); len(events) == limit {
			break
		}
	}
	if t.Waiting == 0 {
		hasMoreSuccesses := discardUnmatched(d, &t, limit)
		t.HasOrphans = len(events) == limit || hasMoreSuccesses
	} else if len(events) == 0 {
		panic("trigger " + t.Name() + " has pending events that do not exist")
	}
	for _, event := range events {
		if t.Waiting > 0 {
			if err := startTriggerEvent(d, &t, event); err != nil {
				return err
			}
		}
		d.Delete(event)
	}
	d.Put(&t)
	return nil
}

// submissionFor returns the request for the run of an event. The run's labels record which trigger
// started it, and for which file or after which run.
func submissionFor(d *core.Decision, t *state.Trigger, event *state.TriggerEvent) (*core.SubmitRun, error) {
	r := &core.SubmitRun{Workspace: t.Workspace, Module: t.Module, Target: t.Target, Labels: state.Labels{"trigger": t.Source.Kind}}
	if !t.Source.Bare {
		r.Arguments = []state.Value{event.Argument}
	}
	if id, ok := state.ParseExecutionID(event.ResultOf); ok && !t.Source.Bare {
		result := query.Outcome(&d.View, id)
		if result == nil || result.Value == nil {
			return nil, core.Refuse(
				core.CodeNotFound,
				"the large result of run %s has since been archived: start the downstream workflow manually, and clear the trigger's state with 'coflux triggers forget'",
				id.Run,
			)
		}
		r.Arguments[0] = *result.Value
	}
	cause := state.Labels{}
	switch s := &t.Source; {
	case s.Kind == state.SourceFinished:
		cause["after"] = event.Description
	case s.Kind == state.SourceFiles && s.Batch == 0:
		cause["file"] = event.Description[strings.LastIndexByte(event.Description, '/')+1:]
	}
	if core.CheckLabels(cause) == nil && !strings.HasSuffix(event.Description, "…") {
		r.Labels = r.Labels.With(cause)
	}
	if t.Source.Node != "" && !t.Source.Copy && !t.Source.Bare { // its paths are only valid on that node
		r.Requires = state.Tags{}
		maps.Copy(r.Requires, d.Options(t.Workspace, t.Module, t.Target, state.Options{}, nil).Requires)
		r.Requires["node"] = []string{query.NodeTag(t.Source.Node)}
	}
	if event.Upstream != nil {
		r.At = min(event.Upstream.ScheduledAt, d.Now) // a later time would delay the run
		if sharesFirstParameter(&d.View, t) {
			r.Arguments[0] = query.DefaultArgument
		}
		r.Arguments = bindValues(&d.View, t, r.Arguments, event.Upstream.Values)
	}
	return r, nil
}

// startTriggerEvent starts the run for an event.
func startTriggerEvent(d *core.Decision, t *state.Trigger, event *state.TriggerEvent) error {
	r, err := submissionFor(d, t, event)
	if err != nil {
		return err
	}
	upstream := cmp.Or(event.Upstream, &state.UpstreamContext{})
	run, err := r.StartPeriod(d, nil, upstream.Period, upstream.Zone)
	if err != nil {
		return err
	}
	if r.At != upstream.ScheduledAt {
		early := *d.Run(run)
		early.ScheduledAt = upstream.ScheduledAt
		d.Put(&early)
	}
	t.Waiting--
	t.Started++
	root := *d.Execution(state.ExecutionID{Run: run, Step: 1, Attempt: 1})
	root.Order = t.Started
	d.Put(&root)
	t.History = append(slices.Clone(t.History[max(0, len(t.History)+1-maxTriggerHistory):]), state.TriggeredRun{At: d.Now, Run: run, Description: event.Description})
	return nil
}
