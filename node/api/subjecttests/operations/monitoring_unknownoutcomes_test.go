package operations

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
)

func TestFailuresListUnknownOutcomes(t *testing.T) {
	t.Parallel()
	_, s, fixtures := apitest.NewPopulatedNode(t, "shop")
	step, workspace := fixtures["unknownStep"].(string), fixtures["workspaceId"].(string)
	list := func(filter string) *apitype.UnknownEffects {
		return apitest.DecodeReply[apitype.Failures](t, apitest.DoRequest(s, "GET", "/api/failures?workspaceId="+workspace+filter, "")).Unknown
	}
	got := list("")
	if got == nil || got.Total != 1 || got.Effects[0].StepID != step {
		t.Fatalf("the outcome of a run in progress is listed as %+v", got)
	}
	if command := got.Effects[0].Remedies[2].Command; command != "coflux failures dismiss "+step {
		t.Errorf("the command is %q", command)
	}
	if got := list("&workflow=other"); got != nil {
		t.Errorf("another workflow has %+v", got)
	}
	apitest.DoRequest(s, "POST", "/api/dismiss_outcome", fmt.Sprintf(`{"workspaceId":%q,"stepId":%q}`, workspace, step))
	if got := list(""); got != nil {
		t.Errorf("after the dismissal: %+v", got)
	}
}

func TestRemediesNameTheWorkspace(t *testing.T) {
	t.Parallel()
	scratch := state.New().Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Workspace{ID: "w", Name: "prod"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	outcome := &runindex.UnknownOutcome{Key: "k", RunID: "R"}
	outcome.Step = 2
	got := monitoring.NewUnknownEffect(scratch.View(), "w", outcome).Remedies[1].Command
	if want := "coflux -w prod failures resolve R:2 --no-effect"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
