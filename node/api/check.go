package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CheckFunc replays a run without changing anything. Only the leader can do that, so other nodes
// return the same error as for Config.RegisterStreamReader.
type CheckFunc func(context.Context, scheduler.RunCheck) (*apitype.RunCheck, error)

// checkRun responds with how the current code compares with what a run has recorded.
func (s *Server) checkRun(w http.ResponseWriter, r *http.Request, req *apitype.CheckRunRequest) (*apitype.RunCheck, error) {
	if _, err := s.readWorkspace(w, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	staleWarning, err := s.reloadStep(r, req.WorkspaceID, req.RunID+":1")
	if err != nil {
		return nil, err
	}
	if staleWarning != "" {
		return &apitype.RunCheck{RunID: req.RunID, Status: string(wire.CheckUnknown), Message: "The run was not replayed, because the node does not have the saved code.", Warning: staleWarning}, nil
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	q := scheduler.RunCheck{By: PrincipalFromContext(r.Context()), Workspace: req.WorkspaceID, Run: req.RunID, OnlyChanged: req.OnlyChanged}
	if req.Rerun {
		q.Rerun = &core.RerunStep{KeepFailures: req.KeepFailures}
	}
	result, err := s.CheckRun(ctx, q)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout)) // some test writers do not support deadlines
	if refusal, ok := errors.AsType[*core.Error](err); ok && refusal.Code == core.CodeArgumentsMismatch {
		return &apitype.RunCheck{RunID: req.RunID, Status: string(wire.CheckFails), Message: "The workflow cannot start: " + refusal.Message + "."}, nil
	}
	return result, err
}
