package workflows

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// SubmitAndAwait responds like SubmitWorkflow. For a request with apitype.AwaitHeader, the outcome of a
// short run follows in a second line.
func SubmitAndAwait(
	s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SubmitWorkflowRequest,
) error {
	submitted, err := SubmitWorkflow(s, w, r, b, req)
	if err != nil {
		return err
	}
	// A forwarding node audits the request only once the response has ended.
	mayAwait := !base.HasForwardedHeader(r) && base.PrincipalFromContext(r.Context()).Allows(core.RoleRead)
	if r.Header.Get(apitype.AwaitHeader) == "" || !mayAwait {
		s.WriteReply(w, r, submitted)
		return nil
	}
	s.WriteAudit(base.RequestAuditRecord(r)) // the first line acknowledges the submission
	w.Header().Set("Content-Type", apitype.LinesContentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	base.WriteLine(w, r, submitted)
	_ = http.NewResponseController(w).Flush() // if the client has disconnected, the wait ends at once
	if outcome := runs.AwaitSubmitted(s, w, r, submitted); outcome != nil {
		base.WriteLine(w, r, outcome)
	}
	return nil
}
