package api

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// loseNode accepts an operator's assertion that a machine is powered off, so that the mesh stops
// waiting for the work it was running.
func (s *Server) loseNode(w http.ResponseWriter, r *http.Request, req *apitype.LoseNodeRequest) error {
	_, err := s.decideAsCaller(w, r, &core.LoseNode{Node: req.Node})
	return err
}

// setLease changes how long executions may be out of contact, unless their tasks override it.
func (s *Server) setLease(w http.ResponseWriter, r *http.Request, req *apitype.SetLeaseRequest) error {
	lease := cmp.Or(req.Lease, core.LongLease)
	_, err := s.decideAsCaller(w, r, &core.PutSetting{Name: state.SettingLease, Value: lease})
	return err
}

// contactLostAt returns when contact was lost with the agent that runs an execution, or nil if the
// agent is in contact.
func contactLostAt(v *state.View, e *state.Execution) *int64 {
	if e.Result != nil || e.Session == "" {
		return nil
	}
	if s := v.Session(e.Session); s != nil {
		return timeOrNil(s.UnresponsiveSince)
	}
	return nil
}
