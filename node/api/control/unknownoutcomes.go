package control

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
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
