package api

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// loseNode takes a person's word that a machine is off, so that nothing waits for what it ran.
func (s *Server) loseNode(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	node := b.RequiredString("node", fields.PlainText, fields.MaxName)
	if err := b.Err(); err != nil {
		return err
	}
	if _, err := s.decideFor(w, r, &scheduler.LoseNode{Node: node}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// setLease changes how long executions may be without contact unless their tasks say otherwise.
func (s *Server) setLease(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	lease := cmp.Or(b.Millis("lease"), scheduler.LongLease)
	if err := b.Err(); err != nil {
		return err
	}
	if _, err := s.decideFor(w, r, &scheduler.PutSetting{Name: state.SettingLease, Value: lease}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// silentSince is since when the agent that runs an execution is out of contact, nil while it is not.
func silentSince(v *state.View, e *state.Execution) *int64 {
	if e.Result != nil || e.Session == "" {
		return nil
	}
	if s := v.Session(e.Session); s != nil {
		return timeOrNil(s.SilentSince)
	}
	return nil
}
