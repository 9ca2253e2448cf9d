package base

import (
	"context"
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ChangeWorkspace submits a workspace change and waits until the local replica has applied it.
func (s *Service) ChangeWorkspace[R any](
	w http.ResponseWriter, r *http.Request, workspace string, q core.RequestFor[R], id *string,
) error {
	if _, err := s.DecideInWorkspace(w, r, workspace, q, id); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}

// DecideInWorkspace is like DecideOnce, but first checks that the client has access to the
// workspace.
func (s *Service) DecideInWorkspace[R any](
	w http.ResponseWriter, r *http.Request, workspace string, q core.RequestFor[R], id *string,
) (response R, _ error) {
	ctx, cancel := context.WithTimeout(r.Context(), ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, workspace); err != nil {
		return response, err
	}
	return s.DecideOnce(w, r, q, id)
}

// WaitApplied waits until the local replica has applied the decision just made, so that stale reads
// see it too.
func (s *Service) WaitApplied(ctx context.Context, w http.ResponseWriter) error {
	want, _ := strconv.ParseUint(w.Header().Get("Coflux-Index"), 10, 64)
	read, err := s.State.Read(ctx, true)
	if err != nil || read.View.Index() >= want {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	if _, err = s.State.Read(ctx, false); IsBehind(err) {
		return nil // this node is behind on earlier entries too, so its reads are forwarded
	}
	return err
}
