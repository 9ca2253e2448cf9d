package control

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func DismissOutcome(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DismissOutcomeRequest) error {
	base.RequestAuditRecord(r).AddSubject("stepId", req.StepID)
	if _, err := s.ReadWorkspace(w, r, req.WorkspaceID); err != nil {
		return err
	}
	if _, err := s.DecideAsCaller(w, r, &repair.DismissOutcome{Workspace: req.WorkspaceID, Step: req.StepID}); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}

// ResolveOutcome records whether a call has had its effect, and continues its run.
func ResolveOutcome(
	s *base.Service,
	w http.ResponseWriter,
	r *http.Request,
	req *apitype.ResolveOutcomeRequest,
) (*apitype.ResolvedOutcome, error) {
	if req.NoEffect == (req.Result != "") {
		return nil, base.Invalid("result", "invalid", "pass either result or noEffect")
	}
	audit := base.RequestAuditRecord(r)
	audit.AddSubject("stepId", req.StepID)
	if _, err := reloadStep(s, r, req.WorkspaceID, req.StepID); err != nil {
		return nil, err
	}
	q := &repair.ResolveOutcome{
		RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.StepID,
		At: req.At, Run: req.RunID, Note: req.Note, Repeat: req.Repeat,
	}
	if req.NoEffect {
		audit.AddSubject("noEffect", "true")
	} else {
		argument, err := bind.FromJSON([]byte(req.Result))
		if err != nil || len(argument.Extra.References) > 0 {
			return nil, base.Invalid("result", "invalid", "result must be plain JSON, without files")
		}
		ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
		defer cancel()
		step, err := readTypedStep(ctx, s, req.WorkspaceID, req.StepID)
		if err != nil {
			return nil, err
		}
		value, err := step.storeResult(ctx, s, argument)
		if err != nil {
			return nil, err
		}
		q.Result = &value
	}
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.ResolvedOutcome{RunID: reply.RunID, Reason: reply.Once.Warning}, s.WaitApplied(r.Context(), w)
}
