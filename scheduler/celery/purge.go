package celery

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxPurged is the number of tasks that one Purge cancels, which bounds the size of its entry.
const maxPurged = 200

// Purge cancels one page of the queued tasks of a queue. Its cursor includes the time of the first
// page, so tasks that are sent during a purge are kept.
type Purge struct {
	// Session and Execution are set if an execution makes the request, and Workspace otherwise.
	Session, Execution string
	Workspace          string
	RequestID          string
	Queue, Cursor      string
}

func (r *Purge) SessionField() *string { return &r.Session }

func (r *Purge) Decide(d *core.Decision) (Response, error) {
	workspace, reason := r.Workspace, "purged"
	if r.Session != "" {
		caller, err := d.LiveExecution(r.Session, r.Execution)
		if err != nil {
			return Response{}, err
		}
		workspace, reason = caller.Workspace, reason+" by execution "+r.Execution
	} else if name := d.Author(); name != "" {
		reason += " by " + name
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return Response{}, err
	}
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return Response{}, err
	}
	const format = "purged %d %q"
	report := new(CeleryReport)
	if recorded == "" {
		if report, err = r.cancelPage(d, workspace, reason); err != nil {
			return Response{}, err
		}
		d.RecordResponse(r.RequestID, fmt.Sprintf(format, report.Count, report.Next))
	} else if _, err := fmt.Sscanf(recorded, format, &report.Count, &report.Next); err != nil {
		return Response{}, core.Refuse(core.CodeBadRequest, "request ID %s was already used for a different request", r.RequestID)
	}
	return Response{Celery: report}, nil
}

func (r *Purge) cancelPage(d *core.Decision, workspace, reason string) (*CeleryReport, error) {
	position, at, _ := strings.Cut(r.Cursor, "@")
	from, ok := state.ParseExecutionID(position)
	until, err := strconv.ParseInt(at, 10, 64)
	if r.Cursor == "" {
		until = d.Now
	} else if !ok || err != nil {
		return nil, badCursor(r.Cursor)
	}
	var tasks []*state.Execution
	next := scan(&d.View, workspace, from, Queued, func(e *state.Execution, queue string) bool {
		if queue == r.Queue && max(e.CreatedAt, e.ExecuteAfter) <= until {
			tasks = append(tasks, e)
		}
		return len(tasks) < maxPurged
	})
	for _, e := range tasks {
		d.PurgeCeleryTask(e, reason)
	}
	if next != "" {
		next += "@" + strconv.FormatInt(until, 10)
	}
	return &CeleryReport{Count: len(tasks), Next: next}, nil
}
