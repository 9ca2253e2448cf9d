package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// changedRuns is the JSON output of a change for which the node selects the runs.
type changedRuns struct {
	Total   int                  `json:"total"`
	Changed int                  `json:"changed"`
	Skipped []client.SkippedRuns `json:"skipped"`
	skipped int
}

func (r *changedRuns) add(batch client.ChangedRuns) {
	r.Changed += batch.Changed
	for _, s := range batch.Skipped {
		r.skipped += s.Count
		if i := slices.IndexFunc(r.Skipped, func(known client.SkippedRuns) bool { return known.Reason == s.Reason }); i >= 0 {
			r.Skipped[i].Count += s.Count
		} else {
			r.Skipped = append(r.Skipped, s)
		}
	}
}

// ChangeAll adds the flags to the filter of req, asks for confirmation, and has the node change the
// runs batch by batch.
func (b *BulkOptions) ChangeAll(ctx context.Context, a *cli.App, req client.ChangeRunsRequest, pastTense string) error {
	q, err := b.Query(a.Now())
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	req.WorkspaceID = workspace
	req.Filter = client.RunSelection{Status: strings.Join(q.Statuses, ","), Workflow: q.Workflow, Search: q.Search, Since: q.Since, Until: q.Until, Failure: req.Filter.Failure}
	count := req
	count.DryRun = true
	preview, err := c.ChangeRuns(ctx, count)
	if err != nil {
		return fmt.Errorf("failed to count the runs: %w", err)
	}
	WarnAboutArchive(a, preview.ArchiveError)
	result := changedRuns{Total: *preview.Total, Skipped: []client.SkippedRuns{}}
	if req.Cursor == "" && req.Filter.Failure != "" {
		if err := checkNamedFailures(ctx, c, req, result.Total); err != nil {
			runs.WarnAboutUnknownWorkflow(ctx, a, q.Workflow)
			return err
		}
	} else if missing := len(req.RunIDs) - result.Total; missing > 0 && req.Cursor == "" {
		a.Logf("warning: %d of the runs have finished, or do not exist", missing)
	}
	if result.Total == 0 {
		if err := runs.CheckWorkflowExists(ctx, a, q.Workflow); err != nil {
			return err
		}
		return printChangedRuns(a, result, pastTense)
	}
	noteOldResults(a, preview.OldResults)
	if !b.yes && len(req.RunIDs) == 0 {
		if err := a.ConfirmAction(req.Action + " " + human.Count(result.Total, "run")); err != nil {
			return err
		}
	}
	req.Cursor = *preview.Cursor
	if err := changeBatches(ctx, a, c, req, &result); err != nil {
		return err
	}
	err = printChangedRuns(a, result, pastTense)
	if slices.ContainsFunc(result.Skipped, func(s client.SkippedRuns) bool { return s.Code == "repeats_steps" }) {
		return clierr.WithHint(err, "if it is safe to do some of their work twice, repeat the command with --repeat-steps --resume "+req.Cursor)
	}
	return err
}

func changeBatches(ctx context.Context, a *cli.App, c *client.Client, req client.ChangeRunsRequest, result *changedRuns) error {
	cli.DiscoverNodes(ctx, c)
	resume := "repeat the command"
	if req.Filter.Failure != "" { // otherwise it would also select the runs that have failed again
		resume += " with --resume " + req.Cursor
	}
	progress := NewProgress(a, result.Total, "If this is interrupted, "+resume)
	defer progress.Close()
	for {
		batch, err := c.ChangeRuns(ctx, req)
		interrupted := ctx.Err() != nil && !errors.Is(err, cli.ErrDowngradeKept) // Ctrl-C at the question declines it
		if interrupted {
			err = errors.New("interrupted")
		}
		if _, unknown := client.UnknownOutcome(err); err != nil && (unknown || result.Changed > 0 || interrupted) {
			return clierr.WithHint(clierr.Failed(fmt.Errorf("stopped after at least %d of %d runs: %s", result.Changed+result.skipped, result.Total, clierr.Message(err))), "to continue, "+resume)
		} else if err != nil {
			return fmt.Errorf("failed to %s the runs: %w", req.Action, err)
		}
		if result.add(batch); batch.Cursor == nil {
			return nil
		}
		req.Cursor = *batch.Cursor
		progress.Update(result.Changed + result.skipped)
	}
}

// printChangedRuns returns an error if runs were skipped.
func printChangedRuns(a *cli.App, result changedRuns, pastTense string) error {
	switch {
	case a.JSON():
		if err := a.PrintJSONValue(result); err != nil {
			return err
		}
	case result.Total == 0:
		fmt.Fprintln(a.Stdout, "No runs found.")
	default:
		fmt.Fprintf(a.Stdout, "%s %s.\n", human.Count(result.Changed, "run"), pastTense)
		if others := result.Total - result.Changed - result.skipped; others > 0 {
			a.Logf("%d more had changed in the meantime, or were %s by a request whose reply was lost.", others, pastTense)
		}
		for _, s := range result.Skipped {
			which := "run " + s.RunID
			if s.Count > 1 {
				which = fmt.Sprintf("%d runs, such as %s", s.Count, s.RunID)
			}
			if s.EqualRunID != "" {
				which += " (compare " + s.EqualRunID + ")"
			}
			a.Logf("Skipped %s: %s", which, cli.Printable(s.Reason))
		}
	}
	failed := result.skipped
	for _, s := range result.Skipped {
		if s.Code == "caller_running" {
			failed -= s.Count
		}
	}
	if failed == 0 {
		return nil
	}
	return clierr.Failed(fmt.Errorf("%s could not be %s", human.Count(failed, "run"), pastTense))
}

func noteOldResults(a *cli.App, description string) {
	if description != "" {
		a.Logf("note: %s", cli.Printable(description))
	}
}

func WarnAboutArchive(a *cli.App, message string) {
	if message != "" {
		a.Logf("warning: some archived runs are left out: %s", cli.Printable(message))
	}
}

// progress reports on stderr how far a change of many runs has come, unless it is quick.
type progress struct {
	*cli.App
	Total   int
	intro   string // printed before the first report
	next    time.Time
	started bool
}

func NewProgress(a *cli.App, total int, intro string) *progress {
	return &progress{App: a, Total: total, intro: intro, next: a.Now().Add(time.Second)}
}

func (p *progress) Update(done int) {
	if p.Now().Before(p.next) {
		return
	}
	if !p.started && p.intro != "" {
		p.Logf("%s", p.intro)
	}
	format, interval := "%d of %d runs\n", 10*time.Second
	if p.StderrTTY {
		format, interval = "\r%d of %d runs", 200*time.Millisecond
	}
	fmt.Fprintf(p.Stderr, format, done, p.Total)
	p.started, p.next = true, p.Now().Add(interval)
}

func (p *progress) Close() {
	if p.started && p.StderrTTY {
		fmt.Fprint(p.Stderr, "\r\x1b[K")
	}
}
