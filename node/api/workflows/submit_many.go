package workflows

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

const (
	// MaxSubmissions is the number of submissions in one request.
	MaxSubmissions = 1000
	// MaxGroupRuns and maxGroupBytes limit the submissions that are sent to the leader together, to
	// about one log entry.
	MaxGroupRuns  = 125
	maxGroupBytes = 2 * state.BatchBytes
	// submitTimeout is the time after which a request takes no further submissions, so that a slow
	// node reports its progress before the client gives up.
	submitTimeout = 8 * time.Second
)

// bulkItem is one of the submissions of a request.
type bulkItem struct {
	*Submission       // nil if it is malformed, or has not been parsed
	hasOwnID     bool // the node has generated its request ID, and may replace it
	mayBeApplied bool
	response     core.ExecutionResponse
	err          error
}

// request returns the scheduler request of the item, or nil if it has no submission.
func (item *bulkItem) request() *core.SubmitRun {
	if item.Submission == nil {
		return nil
	}
	return &item.SubmitRun
}

// SubmitWorkflows starts several runs. A refusal affects only its submission. A temporary failure
// also affects all later ones, so that a retry keeps their order.
func SubmitWorkflows(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SubmitWorkflowsRequest) (*apitype.SubmitWorkflowsResponse, error) {
	var bodies []json.RawMessage
	b.Field("submissions", &bodies)
	if len(bodies) > MaxSubmissions {
		b.Invalid("submissions", fmt.Sprintf("at most %d items: send the others in another request", MaxSubmissions))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	items := make([]bulkItem, len(bodies))
	failure := submitItems(s, w, r, req.WorkspaceID, bodies, items)
	if base.NeedsForwarding(failure) && items[0].isUndecided() {
		return nil, failure
	}
	if failure != nil && items[0].isUndecided() {
		for _, item := range items {
			base.RequestAuditRecord(r).AddSubmission(item.request(), item.response, item.refusal(failure))
		}
		return nil, failure // clients retry it
	}
	doc := &apitype.SubmitWorkflowsResponse{Results: make([]apitype.SubmissionResult, len(items))}
	for i, item := range items {
		if item.isUndecided() {
			item.err = base.AsError(failure) // without the outcome, which differs between items
		}
		doc.Results[i] = item.result(r)
		base.RequestAuditRecord(r).AddSubmission(item.request(), item.response, doc.Results[i].Error)
		if e := doc.Results[i].Error; e != nil && e.Outcome == apitype.OutcomeUnknown {
			base.RequestWriteRecord(r).KeepsClaim = true
		}
	}
	s.WriteAudit(base.RequestAuditRecord(r)) // a large response is sent before the handler returns
	return doc, nil
}

// submitItems sets the outcomes of items, until it returns the failure that stops it.
func submitItems(s *base.Service, w http.ResponseWriter, r *http.Request, workspace string, bodies []json.RawMessage, items []bulkItem) (failure error) {
	var group []*bulkItem
	started, size, reloads := time.Now(), 0, reloadWarnings{}
	for i, body := range bodies {
		if i > 0 && time.Since(started) > submitTimeout {
			failure = &apitype.Error{Code: apitype.CodeTimeout, Message: "the earlier submissions of this request took too long", Hint: "send this one again"}
			break
		}
		item := &items[i]
		if err := prepareItem(s, r, workspace, body, item, reloads); err != nil {
			if base.ErrorStatus(base.AsError(err)) > http.StatusInternalServerError {
				failure = err
				break
			}
			item.err = err
			continue
		}
		group = append(group, item)
		size += len(body)
		if len(group) == MaxGroupRuns || size >= maxGroupBytes {
			if err := decideItems(s, w, r, group); err != nil {
				return err
			}
			group, size = nil, 0
		}
	}
	return cmp.Or(decideItems(s, w, r, group), failure)
}

func prepareItem(s *base.Service, r *http.Request, workspace string, body json.RawMessage, item *bulkItem, reloads reloadWarnings) error {
	b, err := fields.Parse(body)
	if err != nil {
		return base.Invalid("submissions", "invalid", "a submission must be a JSON object")
	}
	var req apitype.Submission
	b.Decode(&req)
	b.RejectUnknown(&req)
	if req.Workspace == "" {
		req.WorkspaceID = cmp.Or(req.WorkspaceID, workspace)
	}
	if item.Submission, err = ParseSubmission(b, &req.SubmitWorkflowRequest); err != nil {
		return err
	}
	if err := prepareSubmission(s, r, item.Submission, req.Workspace, reloads); err != nil {
		return err
	}
	if req.Traceparent != "" {
		item.Trace = state.NewTraceContext(req.Traceparent, req.Tracestate)
	}
	if item.hasOwnID = item.RequestID == ""; item.hasOwnID {
		item.RequestID = ulid.Make().String()
	}
	return nil
}

// decideItems sends prepared submissions to the leader until each has its outcome.
func decideItems(s *base.Service, w http.ResponseWriter, r *http.Request, items []*bulkItem) error {
	for len(items) > 0 {
		req := &runs.SubmitRuns{}
		for _, item := range items {
			req.Runs = append(req.Runs, new(item.SubmitRun))
		}
		decision, err := s.ReplyAsCaller(w, r, req)
		if errors.As(err, new(*apitype.UnknownOutcomeError)) || decision.Retried {
			for _, item := range items {
				item.mayBeApplied = true
			}
		}
		if err != nil {
			return err
		}
		result := decision.To(req)
		if result.Err != nil {
			return result.Err
		}
		response := result.Response
		var again []*bulkItem
		for i, reply := range response.Runs.Replies {
			item := items[i]
			if reply.Err == nil {
				item.response = reply.Response
			} else if id := base.RenewedRequestID(reply.Err); id != "" && item.hasOwnID {
				item.RequestID, item.hasOwnID, again = id, false, append(again, item)
			} else {
				item.err = reply.Err
			}
		}
		items = append(again, items[len(response.Runs.Replies):]...)
	}
	return nil
}

func (item *bulkItem) isUndecided() bool { return item.err == nil && item.response.RunID == "" }

// refusal returns why an item has no run after a failure has stopped its request, or nil if it has one.
func (item *bulkItem) refusal(failure error) *apitype.Error {
	if item.response.RunID != "" {
		return nil
	}
	return base.AsError(cmp.Or(item.err, failure))
}

func (item *bulkItem) result(r *http.Request) apitype.SubmissionResult {
	if item.err == nil {
		return apitype.SubmissionResult{Status: http.StatusOK, RunID: item.response.RunID, Warning: item.staleWarning}
	}
	record := &base.WriteRecord{MayBeApplied: item.mayBeApplied}
	if item.Submission != nil {
		record.RequestID = item.RequestID
	}
	e := record.ErrorWithOutcome(r, item.err)
	return apitype.SubmissionResult{Status: base.ErrorStatus(e), Error: e}
}
