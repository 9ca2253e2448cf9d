package control

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// DismissMissing stops listing the missing times of a schedule.
func DismissMissing(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DismissMissingRequest) error {
	base.RequestAuditRecord(r).AddSubject("schedule", req.Name)
	if _, err := s.ReadWorkspace(w, r, req.WorkspaceID); err != nil {
		return err
	}
	q := &schedules.DismissMissing{Workspace: req.WorkspaceID, Name: req.Name, From: req.First, To: req.Last}
	if _, err := s.DecideAsCaller(w, r, q); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}
