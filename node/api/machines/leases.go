package machines

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// LoseNode accepts an operator's assertion that a machine is powered off, so that the mesh stops
// waiting for the work it was running.
func LoseNode(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.LoseNodeRequest) error {
	_, err := s.DecideAsCaller(w, r, &sessions.LoseNode{Node: req.Node})
	return err
}

// SetLease changes how long executions may be out of contact, unless their tasks override it.
func SetLease(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SetLeaseRequest) error {
	lease := cmp.Or(req.Lease, query.LongLease)
	_, err := s.DecideAsCaller(w, r, &settings.PutSetting{Name: state.SettingLease, Value: lease})
	return err
}
