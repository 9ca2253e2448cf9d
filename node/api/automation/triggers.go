package automation

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Triggers lists the triggers of a workspace by name, or only the one selected by the name
// parameter. Only the leader has their latest polls, so the request is forwarded to it unless the
// client accepts a stale read.
func Triggers(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.TriggersQuery) (map[string]apitype.Trigger, error) {
	workspace := r.PathValue("workspace")
	poller, notLeaderErr := s.TriggerPoller()
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	var polls map[string]wire.PollStatus
	if poller != nil {
		polls = poller.PollStatuses(workspace)
	}
	doc, waiting := NewTriggerDocs(snap.View, workspace, params.Name, polls), runs.NewWaitingRuns(snap.View, workspace)
	for _, entry := range doc {
		for i := range entry.Past {
			addOutcome(r.Context(), s, snap.View, workspace, &entry.Past[i], waiting, params.Name != "")
		}
	}
	if stale, _ := base.WantsStale(r); notLeaderErr != nil && len(doc) > 0 && !stale && !base.HasForwardedHeader(r) {
		return nil, notLeaderErr
	}
	return doc, nil
}

// NewTriggerDocs returns the triggers by name, without the outcomes of their runs.
func NewTriggerDocs(v *state.View, workspace, nameFilter string, polls map[string]wire.PollStatus) map[string]apitype.Trigger {
	doc, predecessors := map[string]apitype.Trigger{}, map[string]string{}
	for t := range v.Triggers(workspace) {
		predecessors[t.Successor] = t.Name()
	}
	for t := range v.Triggers(workspace) {
		if t.Removed || nameFilter != "" && nameFilter != t.Name() {
			continue
		}
		entry := NewTriggerDoc(v, t, polls[t.Name()])
		entry.Succeeds = predecessors[t.Name()]
		doc[t.Name()] = entry
	}
	return doc
}

// addOutcome fills in the status and error of a run. An archived run may require reading a separate
// file, so it is read only if readArchive is set.
func addOutcome(ctx context.Context, s *base.Service, v *state.View, workspace string, triggered *apitype.TriggeredRun, waiting runs.WaitingRuns, readArchive bool) {
	if run := v.Run(triggered.RunID); run != nil {
		status, root, last := waiting.Status(v, run)
		if triggered.Status = status; status == runs.StatusFailed || status == runs.StatusAbandoned {
			triggered.Error = archive.NewRunPreview(v, run.ID, root, last).Error
		}
	} else if readArchive {
		if run := archivedRun(ctx, s, v, archive.Query{Workspace: workspace}, triggered.RunID, triggered.At); run != nil {
			triggered.Status, triggered.Error = runs.OutcomeStatus(run.Outcome), run.Error
		}
	}
}

// NewTriggerDoc describes a trigger, without the outcomes of its runs.
func NewTriggerDoc(v *state.View, t *state.Trigger, status wire.PollStatus) apitype.Trigger {
	doc := apitype.Trigger{Module: t.Module, Target: t.Target, Source: apitype.Source(t.Source), Watches: DescribeSource(&t.Source), Paused: t.Paused, PausedBy: t.PausedBy,
		Reason: t.Reason, Resembles: t.PossiblePredecessor, Trouble: t.LastError, Looking: status.Looking, Waiting: t.Waiting, Started: t.Started, Past: []apitype.TriggeredRun{}}
	if count := t.ExistingWaiting(); count > 0 {
		doc.Existing = &apitype.ExistingItems{Count: count, Noun: t.Source.ExistingNoun()}
	}
	doc.Unpolled = t.AwaitsFirstPoll()
	followsRuns := t.Source.Kind == state.SourceFinished
	isBlocked := status.Last.Error != "" || status.Last.WaitingFor != ""
	now := time.Now().UnixMilli()
	doc.ExpectedBy, doc.Overdue = triggers.ExpectedBy(v, t, now)
	unmatched := triggers.UnmatchedSuccesses(v, t, now)
	if t.Source.All && !isBlocked {
		status = wire.PollStatus{Last: wire.PollResult{WaitingFor: describeWait(v, t, unmatched)}}
	}
	addUnmatched(&doc, unmatched)
	if status.At > 0 && !followsRuns || status.Last.Error != "" || status.Last.WaitingFor != "" {
		doc.Looked = newPollDoc(status)
	}
	if !t.Paused && !status.Looking && !followsRuns {
		doc.Next = base.TimeOrNil(status.Next)
	}
	for _, p := range t.History {
		doc.Past = append(doc.Past, apitype.TriggeredRun{At: p.At, RunID: p.Run, What: p.Description})
	}
	return doc
}

// describeWait says what a trigger with Source.All waits for.
func describeWait(v *state.View, t *state.Trigger, unmatched []triggers.Unmatched) string {
	if len(unmatched) > 0 {
		return triggers.DescribeUnmatched(unmatched)
	}
	awaited := triggers.AwaitedInRound(v, t)
	if len(awaited) == 0 {
		awaited = triggers.AwaitedWorkflows(t)
	}
	if len(awaited) == 0 {
		return ""
	}
	return "waits for " + strings.Join(awaited, ", ")
}

// maxListedUnmatched is the number of unmatched periods that a trigger's document lists.
const maxListedUnmatched = 20

func addUnmatched(doc *apitype.Trigger, unmatched []triggers.Unmatched) {
	doc.UnmatchedCount = len(unmatched)
	for _, entry := range unmatched[:min(len(unmatched), maxListedUnmatched)] {
		doc.Unmatched = append(doc.Unmatched, apitype.UnmatchedPeriod{
			Period:  entry.Label(),
			Runs:    entry.Runs,
			Awaited: entry.Awaited,
			Since:   entry.Since,
			Overdue: entry.IsOverdue,
		})
	}
	overdue := slices.DeleteFunc(unmatched, func(entry triggers.Unmatched) bool { return !entry.IsOverdue })
	if len(overdue) > 0 && doc.Overdue == "" {
		doc.Overdue = triggers.DescribeUnmatched(overdue)
	}
}

func newPollDoc(status wire.PollStatus) *apitype.Look {
	return &apitype.Look{At: status.At, Node: status.Node, Error: status.Last.Error, Runs: status.Last.Runs, Found: apitype.OrEmpty(status.Last.Found), Waits: status.Last.WaitingFor,
		Warning: status.Last.Warning, Notes: apitype.OrEmpty(status.Last.Notes), Output: apitype.OrEmpty(status.Last.Output)}
}

// DescribeSource returns a short description of a trigger's source.
func DescribeSource(s *state.Source) string {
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
	case s.All:
		return "a successful run of each of " + watched
	case s.Kind == state.SourceFinished && s.Failed:
		return "failed runs of " + watched
	case s.Kind == state.SourceFinished:
		return "successful runs of " + watched
	case s.Node != "":
		return watched + " on " + s.Node
	}
	return watched
}

func PauseTrigger(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ResumeTrigger(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// ChooseExisting resumes a trigger, and decides whether its existing items start runs.
func ChooseExisting(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ChooseExistingRequest) error {
	q := &triggers.PauseTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	q.Existing = &req.StartRuns
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ForgetTrigger(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.TriggerRequest) error {
	q := &triggers.ResetTrigger{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// readPollRequest returns the leader's poller and the trigger named in the request.
func readPollRequest(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (base.Poller, *state.Trigger, error) {
	workspace, name := req.WorkspaceID, req.Name
	b.Ignore("requestId") // a poll may be repeated
	if err := b.Err(); err != nil {
		return nil, nil, err
	}
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, nil, err
	}
	t := snap.View.Trigger(workspace, name)
	switch {
	case t == nil || t.Removed:
		return nil, nil, triggers.TriggerNotFound(name)
	case t.Source.All:
		return nil, nil, base.Invalid("name", "invalid", "trigger "+name+" does not poll: it starts after "+DescribeSource(&t.Source))
	case t.Source.Kind == state.SourceFinished:
		return nil, nil, base.Invalid("name", "invalid", "trigger "+name+" does not poll: it starts when a run of "+strings.Join(t.Source.What, " or ")+" ends")
	}
	poller, err := s.TriggerPoller()
	return poller, t, err
}

// PollTrigger requests an immediate poll of a trigger and does not wait for it.
func PollTrigger(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) error {
	poller, t, err := readPollRequest(s, w, r, b, req)
	if err != nil {
		return err
	}
	if t.Paused {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "trigger " + t.Name() + " is paused", Hint: "resume it, or test it to see what it would find"}
	}
	poller.PollSoon(t.Workspace, t.Name())
	return nil
}

// TryTrigger responds with what a poll of the trigger would find now.
func TryTrigger(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.TriggerRequest) (*apitype.Look, error) {
	poller, t, err := readPollRequest(s, w, r, b, req)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	status, err := poller.TestPoll(ctx, t)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // some test writers do not support deadlines
	if err != nil {
		return nil, err
	}
	return newPollDoc(status), nil
}
