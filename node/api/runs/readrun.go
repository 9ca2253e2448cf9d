package runs

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
)

// A handler of this package gets a run through this file, so that it cannot overlook the archive.
// Only a handler that already has a view, for example because it waits for changes, calls Archive itself.

// readRun checks the client's access to a workspace and a run, and returns a view that contains the run
// and the runs that it refers to, wherever they are stored.
func readRun(s *base.Service, w http.ResponseWriter, r *http.Request, workspace, run string) (*state.View, error) {
	snap, err := s.ReadRuns(w, r, workspace, run)
	if err != nil {
		return nil, err
	}
	return s.Archive.WithRelated(r.Context(), snap.View, run)
}

// LocalRun returns a view of this node's replica that contains a run, wherever it is stored. It checks
// no access.
func LocalRun(ctx context.Context, s *base.Service, run string) (*state.View, error) {
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	return s.Archive.WithRun(ctx, snap.View, run)
}

// IsRunHidden reports whether a run belongs to another project. If the run is not yet known
// locally, it uses a quorum read, because other nodes may already have the run's lines.
func IsRunHidden(s *base.Service, r *http.Request, run string) (bool, error) {
	access, err := s.Scope(r)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	for _, stale := range []bool{true, false} {
		snap, err := s.State.Read(ctx, stale)
		if err != nil {
			return false, err
		}
		if w := snap.View.RunWorkspace(run); w != "" {
			return snap.View.Project(w) != access.Project, access.CheckRun(snap.View, run)
		}
		if snap.View.IsForgotten(run) { // its project is unknown, and a node may have yet to erase its lines
			return true, nil
		}
	}
	return false, nil
}
