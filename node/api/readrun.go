package api

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A handler gets a run through this file, so that it cannot overlook the archive. Only a handler that
// already has a view, for example because it waits for changes, calls Archive itself.

// readRun checks the client's access to a workspace and a run, and returns a view that contains the run
// and the runs that it refers to, wherever they are stored.
func (s *Server) readRun(w http.ResponseWriter, r *http.Request, workspace, run string) (*state.View, error) {
	snap, err := s.readRuns(w, r, workspace, run)
	if err != nil {
		return nil, err
	}
	return s.Archive.WithRelated(r.Context(), snap.View, run)
}

// localRun returns a view of this node's replica that contains a run, wherever it is stored. It checks
// no access.
func (s *Server) localRun(ctx context.Context, run string) (*state.View, error) {
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	return s.Archive.WithRun(ctx, snap.View, run)
}
