package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// Looks is the leader, as far as it has the agents look for triggers.
type Looks interface {
	// Watches tells how the latest looks went, by the name of the trigger.
	Watches(workspace string) map[string]wire.Watch
	LookSoon(workspace, name string)
	// TryLook tells what a trigger would find now.
	TryLook(ctx context.Context, t *state.Trigger) (wire.Watch, error)
}

// triggers lists the triggers of a workspace by name, or the one that the parameter name names. Only the leader knows their latest looks, so it answers
// unless the client takes what this node has.
func (s *Server) triggers(w http.ResponseWriter, r *http.Request, params *apitype.TriggersQuery) (map[string]apitype.Trigger, error) {
	workspace := r.PathValue("workspace")
	looks, elsewhere := s.Looks()
	reading, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	var watches map[string]wire.Watch
	if looks != nil {
		watches = looks.Watches(workspace)
	}
	doc, only := map[string]apitype.Trigger{}, params.Name
	v, predecessors := reading.View, map[string]string{}
	for t := range v.Triggers(workspace) {
		predecessors[t.Successor] = t.Name()
	}
	waiting := newWaiting(v, workspace)
	for t := range v.Triggers(workspace) {
		if t.Removed || only != "" && only != t.Name() {
			continue
		}
		one := newTriggerDoc(t, watches[t.Name()])
		one.Succeeds = predecessors[t.Name()]
		one.ExpectedBy, one.Overdue = scheduler.ExpectedBy(v, t, time.Now().UnixMilli())
		for i := range one.Past {
			s.addOutcome(r.Context(), v, workspace, &one.Past[i], waiting, only != "")
		}
		doc[t.Name()] = one
	}
	if stale, _ := wantsStale(r); elsewhere != nil && len(doc) > 0 && !stale && !PassedOn(r) {
		return nil, elsewhere
	}
	return doc, nil
}

// addOutcome adds the status and error of a run. An archived one may need a file of its own, so it is
// only read if archived is set.
func (s *Server) addOutcome(ctx context.Context, v *state.View, workspace string, p *apitype.TriggeredRun, waiting waiting, archived bool) {
	if run := v.Run(p.RunID); run != nil {
		status, root, last := waiting.status(v, run)
		if p.Status = status; status == statusFailed || status == statusAbandoned {
			p.Error = archive.BriefOf(v, run.ID, root, last).Error
		}
	} else if archived {
		if run := s.archivedRun(ctx, v, archive.Query{Workspace: workspace}, p.RunID, p.At); run != nil {
			p.Status, p.Error = statusOf(run.Outcome), run.Error
		}
	}
}

func newTriggerDoc(t *state.Trigger, w wire.Watch) apitype.Trigger {
	doc := apitype.Trigger{Module: t.Module, Target: t.Target, Source: apitype.Source(t.Source), Watches: watches(&t.Source), Paused: t.Paused, PausedBy: t.PausedBy,
		Reason: t.Reason, Resembles: t.Resembles, Trouble: t.Trouble, Looking: w.Looking, Waiting: t.Waiting, Started: t.Started, Past: []apitype.TriggeredRun{}}
	follows := t.Source.Kind == state.SourceFinished
	if w.At > 0 && !follows || w.Last.Error != "" || w.Last.Waits != "" {
		doc.Looked = newLookDoc(w)
	}
	if !t.Paused && !w.Looking && !follows {
		doc.Next = timeOrNil(w.Next)
	}
	for _, p := range t.Past {
		doc.Past = append(doc.Past, apitype.TriggeredRun{At: p.At, RunID: p.Run, What: p.What})
	}
	return doc
}

func newLookDoc(w wire.Watch) *apitype.Look {
	return &apitype.Look{At: w.At, Node: w.Node, Error: w.Last.Error, Runs: w.Last.Runs, Found: apitype.OrEmpty(w.Last.Found), Waits: w.Last.Waits,
		Warning: w.Last.Warning, Notes: apitype.OrEmpty(w.Last.Notes), Output: apitype.OrEmpty(w.Last.Output)}
}

// watches says in a few words what a source is.
func watches(s *state.Source) string {
	what := strings.Join(s.What, ", ")
	if len(s.Exclude) > 0 {
		what += " except " + strings.Join(s.Exclude, ", ")
	}
	switch {
	case s.Kind == state.SourceFunction:
		if strings.HasSuffix(what, ")") { // new_mail and new_rows name their source
			return what
		}
		return what + "()"
	case s.Kind == state.SourceFinished && s.Failed:
		return "failed runs of " + what
	case s.Kind == state.SourceFinished:
		return "successful runs of " + what
	case s.Node != "":
		return what + " on " + s.Node
	}
	return what
}

func (s *Server) pauseTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &scheduler.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) resumeTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &scheduler.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) forgetTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &scheduler.ForgetTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// looking returns the trigger that a request wants polled, and the leader that polls it.
func (s *Server) looking(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (Looks, *state.Trigger, error) {
	workspace, name := req.WorkspaceID, req.Name
	b.Ignore("requestId") // a poll may be repeated
	if err := b.Err(); err != nil {
		return nil, nil, err
	}
	reading, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, nil, err
	}
	t := reading.View.Trigger(workspace, name)
	switch {
	case t == nil || t.Removed:
		return nil, nil, scheduler.NoTrigger(name)
	case t.Source.Kind == state.SourceFinished:
		return nil, nil, invalid("name", "invalid", "trigger "+name+" does not look: it starts when a run of "+strings.Join(t.Source.What, " or ")+" ends")
	}
	looks, err := s.Looks()
	return looks, t, err
}

// lookTrigger has a trigger look now, and does not wait for that.
func (s *Server) lookTrigger(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) error {
	looks, t, err := s.looking(w, r, b, req)
	if err != nil {
		return err
	}
	if t.Paused {
		return &apitype.Error{Code: scheduler.CodeBadRequest, Message: "trigger " + t.Name() + " is paused", Hint: "resume it, or test it to see what it would find"}
	}
	looks.LookSoon(t.Workspace, t.Name())
	return nil
}

// testTrigger answers what a trigger would find now.
func (s *Server) testTrigger(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (*apitype.Look, error) {
	looks, t, err := s.looking(w, r, b, req)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.lasting(r)
	if err != nil {
		return nil, err
	}
	defer done()
	found, err := looks.TryLook(ctx, t)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTime)) // not every writer of a test can
	if err != nil {
		return nil, err
	}
	return newLookDoc(found), nil
}
