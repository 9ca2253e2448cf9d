package machines

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// Resume ends the pause in which a recovered or restored mesh starts. It is idempotent.
func Resume(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ResumeRequest) error {
	for _, n := range s.Nodes.List(r.Context()).Nodes {
		if n.Role == apitype.RoleOther && n.State == "alive" {
			return &apitype.Error{Code: core.CodeInContact, Message: "node " + n.Name + " belongs to another mesh with the same secret: if this mesh was recovered or restored from that mesh, the same work would run in both",
				Hint: "first stop the nodes that 'coflux nodes' shows with the role 'other mesh'"}
		}
	}
	if req.HoldNewKeys {
		base.RequestAuditRecord(r).AddSubject("holdNewKeys", "true")
		if _, err := s.DecideAsCaller(w, r, &once.HoldNewOnceKeys{}); err != nil {
			return err
		}
	}
	_, err := s.DecideAsCaller(w, r, &settings.PutSetting{Name: state.SettingPaused, Value: 0})
	return err
}
