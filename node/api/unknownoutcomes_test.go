package api

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
)

func TestFailuresListUnknownOutcomes(t *testing.T) {
	t.Parallel()
	_, s, fixtures := newPopulatedNode(t, "shop")
	step, workspace := fixtures["unknownStep"].(string), fixtures["workspaceId"].(string)
	list := func(filter string) *apitype.UnknownEffects {
		return decodeReply[apitype.Failures](t, doRequest(s, "GET", "/api/failures?workspaceId="+workspace+filter, "")).Unknown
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
	doRequest(s, "POST", "/api/dismiss_outcome", fmt.Sprintf(`{"workspaceId":%q,"stepId":%q}`, workspace, step))
	if got := list(""); got != nil {
		t.Errorf("after the dismissal: %+v", got)
	}
}

func TestRemediesNameTheWorkspace(t *testing.T) {
	t.Parallel()
	got := newUnknownEffect(&runindex.UnknownOutcome{Key: "-it's"}, "prod").Remedies[1].Command
	if want := `coflux -w prod once forget --undone -- '-it'\''s'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
