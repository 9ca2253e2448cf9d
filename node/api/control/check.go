package control

import (
	"errors"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// CheckRun responds with how the current code compares with what a run has recorded.
func CheckRun(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CheckRunRequest) (*apitype.RunCheck, error) {
	if _, err := s.ReadWorkspace(w, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	staleWarning, err := reloadStep(s, r, req.WorkspaceID, req.RunID+":1")
	if err != nil {
		return nil, err
	}
	if staleWarning != "" {
		return &apitype.RunCheck{RunID: req.RunID, Status: string(wire.CheckUnknown), Message: "The run was not replayed, because the node does not have the saved code.", Warning: staleWarning}, nil
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	q := scheduler.RunCheck{By: base.PrincipalFromContext(r.Context()), Workspace: req.WorkspaceID, Run: req.RunID, OnlyChanged: req.OnlyChanged}
	if req.Rerun {
		q.Rerun = &runs.RerunStep{KeepFailures: req.KeepFailures}
	}
	result, err := s.CheckRun(ctx, q)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // some test writers do not support deadlines
	if refusal, ok := errors.AsType[*core.Error](err); ok && refusal.Code == core.CodeArgumentsMismatch {
		return &apitype.RunCheck{RunID: req.RunID, Status: string(wire.CheckFails), Message: "The workflow cannot start: " + refusal.Message + "."}, nil
	}
	return result, err
}
