package celery

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The subjects of a Query. The last four are the states of a task.
const (
	Workers    = "workers"
	Registered = "registered"
	Queues     = "queues"
	Scheduled  = "scheduled"
	Queued     = "queued"
	Reserved   = "reserved"
	Active     = "active"
)

// These bound a page, because the leader decides nothing else while it reads one.
const (
	maxScanned   = 25_000
	maxPageTasks = 1000
	maxPageBytes = 1 << 20
)

// retryCheckpoint has the message of a task's own retry, as in celery/_attempts.py.
const retryCheckpoint = "_celery/next"

// Query selects a report. See apitype.InspectCeleryRequest.
type Query struct {
	Subject   string
	Queues    []string
	QueueTags map[string]map[string][]string
	Cursor    string
}

// Inspect is a running execution's query about its own workspace. It is read-only.
type Inspect struct {
	Session, Execution string
	Query              Query
}

// Response is the response to Inspect and Purge.
type Response struct {
	Celery *CeleryReport `codec:"ce,omitempty"`
}

func (r *Inspect) SessionField() *string { return &r.Session }

func (r *Inspect) Decide(d *core.Decision) (Response, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	report, err := r.Query.Report(&d.View, caller.Workspace, d.Now)
	return Response{Celery: report}, err
}

// Report returns one page. Only the first one lists the workers.
func (q Query) Report(v *state.View, workspace string, now int64) (*CeleryReport, error) {
	report := new(CeleryReport)
	from, ok := state.ParseExecutionID(q.Cursor)
	if q.Cursor == "" {
		report.Workers = q.workers(v, workspace, now)
	} else if !ok {
		return nil, badCursor(q.Cursor)
	}
	switch q.Subject {
	case Workers, Registered, Queues:
	case Queued:
		report.Next = scan(v, workspace, from, Queued, func(_ *state.Execution, queue string) bool {
			if slices.Contains(q.Queues, queue) {
				report.Count++
			}
			return true
		})
	case Scheduled, Reserved, Active:
		var size int64
		report.Next = scan(v, workspace, from, q.Subject, func(e *state.Execution, queue string) bool {
			task := describe(v, e, queue)
			for _, value := range append([]state.Value{task.Retry}, task.Arguments...) {
				size += int64(len(value.Data)) + value.Size
			}
			report.Tasks = append(report.Tasks, task)
			report.Count++
			return report.Count < maxPageTasks && size < maxPageBytes
		})
	default:
		return nil, core.Refuse(core.CodeBadRequest, "unknown subject %q: use workers, registered, queues, scheduled, queued, reserved or active", q.Subject)
	}
	return report, nil
}

func badCursor(cursor string) error {
	return core.Refuse(core.CodeBadRequest, "%q is not a cursor: pass the field next of the previous response", cursor)
}

// scan visits the tasks in a state, until visit returns false or the page is full. It returns the ID
// of the execution at which to continue, or "".
func scan(v *state.View, workspace string, from state.ExecutionID, wanted string, visit func(e *state.Execution, queue string) bool) string {
	scanned, hasRoom := 0, true
	for e := range v.UnfinishedFrom(workspace, from) {
		if scanned++; !hasRoom || scanned > maxScanned {
			return e.ID().String()
		}
		if e.Step != 1 || stateOf(v, e) != wanted {
			continue
		}
		if queue := query.CeleryQueue(v, e); queue != "" {
			hasRoom = visit(e, queue)
		}
	}
	return ""
}

func stateOf(v *state.View, e *state.Execution) string {
	switch {
	case e.Session == "" && e.Due:
		return Queued
	case e.Session == "":
		return Scheduled
	case query.CeleryStartedAttempt(v, e) == e.Attempt:
		return Active
	}
	return Reserved
}

func describe(v *state.View, e *state.Execution, queue string) CeleryTask {
	task := CeleryTask{ID: cmp.Or(query.CeleryID(v, e), e.Run), Workflow: e.Module + "/" + e.Target, Queue: queue, At: cmp.Or(e.AssignedAt, e.ExecuteAfter)}
	if s := v.Session(e.Session); s != nil {
		task.Worker = s.NodeName
	}
	for _, argument := range v.Step(e.ID().StepID()).Arguments {
		task.Arguments = append(task.Arguments, redacted(argument))
	}
	for _, c := range query.Checkpoints(v, e) {
		if c.Name == retryCheckpoint {
			task.Retry = redacted(*c.Value)
		}
	}
	return task
}

// redacted returns the JSON of a value as users see it, without secrets and pickles.
func redacted(v state.Value) state.Value {
	return state.Value{Data: v.Data, BlobKey: v.BlobKey, Size: v.Size}
}
