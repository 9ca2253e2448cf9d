package runs

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// UnmaskResult returns a result as a calling task would receive it.
func UnmaskResult(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.UnmaskResultRequest) (*apitype.AwaitedRun, error) {
	runID, _, hasStep := strings.Cut(req.ExecutionID, ":")
	v, err := readRun(s, w, r, req.WorkspaceID, runID)
	if err != nil {
		return nil, err
	}
	run, ok := FindVisibleRun(v, req.WorkspaceID, runID)
	if !ok {
		return nil, RunNotFound(v, req.WorkspaceID, runID)
	}
	e := run.Latest(v, 1)
	if hasStep {
		id, _ := state.ParseExecutionID(req.ExecutionID)
		e = v.Execution(id)
	}
	if e == nil || !run.ShowsExecution(e) {
		return nil, base.NotFound("execution", req.ExecutionID)
	}
	if e.Workspace != req.WorkspaceID { // the caller may be allowed only to read it
		return nil, &apitype.Error{Code: core.CodeForbidden, Message: "the result of " + req.ExecutionID + " belongs to another workspace", Hint: "select that workspace to unmask it"}
	}
	outcome := query.Outcome(v, e.ID())
	if outcome == nil {
		return &apitype.AwaitedRun{Status: RunStatus(query.Last(v, e.ID()))}, nil
	}
	result := *outcome
	if result.Value, err = unmaskValue(r.Context(), s, result.Value); err != nil {
		return nil, err
	}
	return new(NewAwaitedRun(v, &result)), nil
}

func unmaskValue(ctx context.Context, s *base.Service, value *state.Value) (*state.Value, error) {
	if value == nil || value.Sealed == nil || value.Expired() {
		return value, nil
	}
	sealed := value.Sealed.Data
	if key := value.Sealed.BlobKey; key != "" {
		content, _, err := s.Blobs.Open(ctx, key)
		if err != nil {
			return nil, err
		}
		defer content.Close()
		if sealed, err = io.ReadAll(content); err != nil {
			return nil, err
		}
	}
	plaintext, err := s.UnsealValue(sealed)
	if err != nil {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the result cannot be decrypted: " + err.Error(), Hint: "rerun its step"}
	}
	var original mask.Original
	if err := json.Unmarshal([]byte(plaintext), &original); err != nil {
		return nil, err
	}
	return &state.Value{Data: original.Text, Pickle: original.Exact, References: value.References}, nil
}
