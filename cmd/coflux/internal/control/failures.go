package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// checkNamedFailures returns an error if a group or a run in req selects nothing. total is the number
// of runs that all of req selects.
func checkNamedFailures(ctx context.Context, c *client.Client, req client.ChangeRunsRequest, total int) error {
	const hint = "nothing was changed; 'coflux failures' lists the open failures, and 'coflux runs rerun' also takes dismissed ones"
	if total == 0 && req.Filter.Failure != "open" {
		err := fmt.Errorf("no open failure matches the group %s", req.Filter.Failure)
		req.Action, req.Filter.Status, req.DryRun = "retry", "retrying", true
		if retrying, _ := c.ChangeRuns(ctx, req); retrying.Total != nil && *retrying.Total > 0 {
			return clierr.WithHint(err, fmt.Sprintf("its runs are still retrying: 'coflux failures retry %s --status retrying' starts their next attempts now", req.Filter.Failure))
		}
		return clierr.WithHint(err, hint)
	}
	if total == len(req.RunIDs) {
		return nil
	}
	for _, id := range req.RunIDs {
		req.RunIDs = []string{id}
		if one, err := c.ChangeRuns(ctx, req); err != nil {
			return err
		} else if *one.Total == 0 {
			return clierr.WithHint(fmt.Errorf("run %s is not among the selected open failures", cli.Printable(id)), hint)
		}
	}
	return nil
}

// checkNoUnknownOutcome returns an error if a bulk rerun must skip a run.
func checkNoUnknownOutcome(ctx context.Context, c *client.Client, workspace, run string) error {
	doc, err := c.StepObservations(ctx, workspace, run, "1")
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status == http.StatusNotFound {
		return nil // the rerun reports the missing run
	}
	if err != nil || !doc.Value.UnknownOutcome {
		return err
	}
	return errors.New("a call that must not repeat has an unknown outcome: resolve it as 'coflux failures' shows, or rerun this run by its ID")
}

func IsStepID(id string) bool { return strings.Contains(id, ":") }
