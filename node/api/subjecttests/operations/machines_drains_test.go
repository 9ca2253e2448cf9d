package operations

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// laggingState is a replica that applies decisions only when a read needs them.
type laggingState struct {
	base.State
	view *state.View
}

func (l *laggingState) Read(ctx context.Context, stale bool) (base.ReadResult, error) {
	if stale {
		return base.ReadResult{View: l.view}, nil
	}
	result, err := l.State.Read(ctx, false)
	l.view = result.View
	return result, err
}

// 'coflux nodes drain --wait' lists the drains next, and would conclude that it was cancelled.
func TestDrainIsVisibleOnTheNodeThatAcceptedIt(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	m.Must(&membership.RecordMember{ID: "n1", Name: "alpha", Schema: state.Supported.MaxSchema()})
	replica := &laggingState{State: m, view: m.Store.View()}
	s.State = replica
	r, got := httptest.NewRequest("POST", "http://localhost/api/drain_node", strings.NewReader(`{"node":"alpha"}`)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if s.Handler().ServeHTTP(got, r); got.Code != 204 {
		t.Fatalf("%d %s", got.Code, got.Body)
	}
	if replica.view.Drain("alpha") == nil {
		t.Error("the local replica does not have the drain")
	}
}
