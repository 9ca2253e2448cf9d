package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-hclog"
)

func TestRefusedTargetsAreReported(t *testing.T) {
	t.Parallel()
	changes := 0
	a := New(Config{Log: hclog.NewNullLogger(), Clock: func() time.Duration { return 1 }, OnCodeRefused: func() { changes++ }})
	a.fresh = false
	a.SetCodeReport(&state.CodeReport{})
	// declare acts as a leader that accepts at most four targets.
	declare := func(first, second int) (accepted *sessions.UpdateSession) {
		acked := a.Declare(append(slices.Repeat([]state.DeclaredTarget{{Code: "a@1"}}, first), slices.Repeat([]state.DeclaredTarget{{Code: "b@1"}}, second)...), nil)
		for len(a.requests) > 0 {
			r, err := scheduler.DecodeRequest(a.requests[a.lastRequestID].body)
			if err != nil {
				t.Fatal(err)
			}
			response := &wire.Response{ID: a.lastRequestID}
			if accepted = r.(*sessions.UpdateSession); len(accepted.Targets) > 4 {
				response.Reply.Err = &core.Error{Code: core.CodeTooLarge, Message: "no room"}
			}
			a.handleResponse(response)
		}
		<-acked
		return accepted
	}
	declare(3, 0)
	for range 2 {
		if r := declare(3, 2); len(r.Targets) != 3 || !strings.Contains(r.Report.Errors["b@1"], "no room") || a.RefusedCode()["b@1"] == "" || changes != 1 {
			t.Errorf("declared %+v, refused %v, %d changes", r, a.RefusedCode(), changes)
		}
	}
	if r := declare(2, 2); len(r.Targets) != 4 || len(r.Report.Errors)+len(a.RefusedCode()) > 0 || changes != 2 {
		t.Errorf("with room: declared %+v, refused %v, %d changes", r, a.RefusedCode(), changes)
	}
}
