package runs

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// AwaitSubmitted returns the outcome of a run that finishes within apitype.SubmitAwaitTimeout, or nil.
// It also returns nil after an error, which the client's next request reports.
func AwaitSubmitted(
	s *base.Service, w http.ResponseWriter, r *http.Request, submitted *apitype.SubmitWorkflowResponse,
) (outcome *apitype.SubmittedOutcome) {
	workspace := submitted.WorkspaceID
	id := submitted.RunID
	check := func(ctx context.Context, v *state.View) (bool, error) {
		runView, result, err := Outcome(ctx, s, v, workspace, id)
		if result == nil {
			return false, err
		}
		outcome = &apitype.SubmittedOutcome{Index: v.Index()}
		outcome.AwaitedRun = NewAwaitedRun(runView, readableResult(runView, workspace, id, result))
		outcome.Status = OutcomeStatus(result.Type.String())
		if run, ok := FindVisibleRun(runView, workspace, id); ok {
			outcome.Warnings = run.Latest(runView, 1).Warnings
		}
		return true, nil
	}
	if _, err := Await(s, w, r, workspace, []string{id}, apitype.SubmitAwaitTimeout.Milliseconds(), check); err != nil {
		return nil
	}
	return outcome
}
