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
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Poller is the part of the leader that schedules trigger polls on agents.
type Poller interface {
	// PollStatuses returns the status of the latest polls by trigger name.
	PollStatuses(workspace string) map[string]wire.PollStatus
	PollSoon(workspace, name string)
	// TestPoll returns what a poll of the trigger would find now.
	TestPoll(ctx context.Context, t *state.Trigger) (wire.PollStatus, error)
}

// triggers lists the triggers of a workspace by name, or only the one selected by the name
// parameter. Only the leader has their latest polls, so the request is forwarded to it unless the
// client accepts a stale read.
func (s *Server) triggers(w http.ResponseWriter, r *http.Request, params *apitype.TriggersQuery) (map[string]apitype.Trigger, error) {
	workspace := r.PathValue("workspace")
	poller, notLeaderErr := s.TriggerPoller()
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	var polls map[string]wire.PollStatus
	if poller != nil {
		polls = poller.PollStatuses(workspace)
	}
	doc, waiting := newTriggerDocs(snap.View, workspace, params.Name, polls), newWaitingRuns(snap.View, workspace)
	for _, entry := range doc {
		for i := range entry.Past {
			s.addOutcome(r.Context(), snap.View, workspace, &entry.Past[i], waiting, params.Name != "")
		}
	}
	if stale, _ := wantsStale(r); notLeaderErr != nil && len(doc) > 0 && !stale && !HasForwardedHeader(r) {
		return nil, notLeaderErr
	}
	return doc, nil
}

// newTriggerDocs returns the triggers by name, without the outcomes of their runs.
func newTriggerDocs(v *state.View, workspace, nameFilter string, polls map[string]wire.PollStatus) map[string]apitype.Trigger {
	doc, predecessors := map[string]apitype.Trigger{}, map[string]string{}
	for t := range v.Triggers(workspace) {
		predecessors[t.Successor] = t.Name()
	}
	for t := range v.Triggers(workspace) {
		if t.Removed || nameFilter != "" && nameFilter != t.Name() {
			continue
		}
		entry := newTriggerDoc(t, polls[t.Name()])
		entry.Succeeds = predecessors[t.Name()]
		entry.ExpectedBy, entry.Overdue = triggers.ExpectedBy(v, t, time.Now().UnixMilli())
		doc[t.Name()] = entry
	}
	return doc
}

// addOutcome fills in the status and error of a run. An archived run may require reading a separate
// file, so it is read only if readArchive is set.
func (s *Server) addOutcome(ctx context.Context, v *state.View, workspace string, triggered *apitype.TriggeredRun, waiting waitingRuns, readArchive bool) {
	if run := v.Run(triggered.RunID); run != nil {
		status, root, last := waiting.status(v, run)
		if triggered.Status = status; status == statusFailed || status == statusAbandoned {
			triggered.Error = archive.NewRunPreview(v, run.ID, root, last).Error
		}
	} else if readArchive {
		if run := s.archivedRun(ctx, v, archive.Query{Workspace: workspace}, triggered.RunID, triggered.At); run != nil {
			triggered.Status, triggered.Error = outcomeStatus(run.Outcome), run.Error
		}
	}
}

func newTriggerDoc(t *state.Trigger, status wire.PollStatus) apitype.Trigger {
	doc := apitype.Trigger{Module: t.Module, Target: t.Target, Source: apitype.Source(t.Source), Watches: describeSource(&t.Source), Paused: t.Paused, PausedBy: t.PausedBy,
		Reason: t.Reason, Resembles: t.PossiblePredecessor, Trouble: t.LastError, Looking: status.Looking, Waiting: t.Waiting, Started: t.Started, Past: []apitype.TriggeredRun{}}
	followsRuns := t.Source.Kind == state.SourceFinished
	if status.At > 0 && !followsRuns || status.Last.Error != "" || status.Last.WaitingFor != "" {
		doc.Looked = newPollDoc(status)
	}
	if !t.Paused && !status.Looking && !followsRuns {
		doc.Next = timeOrNil(status.Next)
	}
	for _, p := range t.History {
		doc.Past = append(doc.Past, apitype.TriggeredRun{At: p.At, RunID: p.Run, What: p.Description})
	}
	return doc
}

func newPollDoc(status wire.PollStatus) *apitype.Look {
	return &apitype.Look{At: status.At, Node: status.Node, Error: status.Last.Error, Runs: status.Last.Runs, Found: apitype.OrEmpty(status.Last.Found), Waits: status.Last.WaitingFor,
		Warning: status.Last.Warning, Notes: apitype.OrEmpty(status.Last.Notes), Output: apitype.OrEmpty(status.Last.Output)}
}

// describeSource returns a short description of a trigger's source.
func describeSource(s *state.Source) string {
	watched := strings.Join(s.What, ", ")
	if len(s.Exclude) > 0 {
		watched += " except " + strings.Join(s.Exclude, ", ")
	}
	switch {
	case s.Kind == state.SourceFunction:
		if strings.HasSuffix(watched, ")") { // new_mail and new_rows name their source
			return watched
		}
		return watched + "()"
	case s.Kind == state.SourceFinished && s.Failed:
		return "failed runs of " + watched
	case s.Kind == state.SourceFinished:
		return "successful runs of " + watched
	case s.Node != "":
		return watched + " on " + s.Node
	}
	return watched
}

func (s *Server) pauseTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) resumeTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) forgetTrigger(w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.ResetTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// readPollRequest returns the leader's poller and the trigger named in the request.
func (s *Server) readPollRequest(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (Poller, *state.Trigger, error) {
	workspace, name := req.WorkspaceID, req.Name
	b.Ignore("requestId") // a poll may be repeated
	if err := b.Err(); err != nil {
		return nil, nil, err
	}
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, nil, err
	}
	t := snap.View.Trigger(workspace, name)
	switch {
	case t == nil || t.Removed:
		return nil, nil, triggers.TriggerNotFound(name)
	case t.Source.Kind == state.SourceFinished:
		return nil, nil, invalid("name", "invalid", "trigger "+name+" does not poll: it starts when a run of "+strings.Join(t.Source.What, " or ")+" ends")
	}
	poller, err := s.TriggerPoller()
	return poller, t, err
}

// pollTrigger requests an immediate poll of a trigger and does not wait for it.
func (s *Server) pollTrigger(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) error {
	poller, t, err := s.readPollRequest(w, r, b, req)
	if err != nil {
		return err
	}
	if t.Paused {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "trigger " + t.Name() + " is paused", Hint: "resume it, or test it to see what it would find"}
	}
	poller.PollSoon(t.Workspace, t.Name())
	return nil
}

// testTrigger responds with what a poll of the trigger would find now.
func (s *Server) testTrigger(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (*apitype.Look, error) {
	poller, t, err := s.readPollRequest(w, r, b, req)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	status, err := poller.TestPoll(ctx, t)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout)) // some test writers do not support deadlines
	if err != nil {
		return nil, err
	}
	return newPollDoc(status), nil
}
