package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

// changeAll adds the flags to the filter of req, asks for confirmation, and has the node change the
// runs batch by batch.
func (b *bulkOptions) changeAll(ctx context.Context, a *app, req client.ChangeRunsRequest, pastTense string) error {
	q, err := b.query(a.now())
	if err != nil {
		return err
	}
	c, workspace, err := a.workspace(ctx)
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
	a.warnAboutArchive(preview.ArchiveError)
	result := changedRuns{Total: *preview.Total, Skipped: []client.SkippedRuns{}}
	if req.Cursor == "" && req.Filter.Failure != "" {
		if err := checkNamedFailures(ctx, c, req, result.Total); err != nil {
			a.warnAboutUnknownWorkflow(ctx, q.Workflow)
			return err
		}
	} else if missing := len(req.RunIDs) - result.Total; missing > 0 && req.Cursor == "" {
		a.logf("warning: %d of the runs have finished, or do not exist", missing)
	}
	if result.Total == 0 {
		if err := a.checkWorkflowExists(ctx, q.Workflow); err != nil {
			return err
		}
		return a.printChangedRuns(result, pastTense)
	}
	if !b.yes && len(req.RunIDs) == 0 {
		if err := a.confirmAction(req.Action + " " + human.Count(result.Total, "run")); err != nil {
			return err
		}
	}
	req.Cursor = *preview.Cursor
	if err := a.changeBatches(ctx, c, req, &result); err != nil {
		return err
	}
	err = a.printChangedRuns(result, pastTense)
	if slices.ContainsFunc(result.Skipped, func(s client.SkippedRuns) bool { return s.Code == "repeats_steps" }) {
		return clierr.WithHint(err, "if it is safe to do some of their work twice, repeat the command with --repeat-steps --resume "+req.Cursor)
	}
	return err
}

func (a *app) changeBatches(ctx context.Context, c *client.Client, req client.ChangeRunsRequest, result *changedRuns) error {
	discoverNodes(ctx, c)
	resume := "repeat the command"
	if req.Filter.Failure != "" { // otherwise it would also select the runs that have failed again
		resume += " with --resume " + req.Cursor
	}
	progress := a.newProgress(result.Total, "If this is interrupted, "+resume)
	defer progress.close()
	for {
		batch, err := c.ChangeRuns(ctx, req)
		interrupted := ctx.Err() != nil && !errors.Is(err, errDowngradeKept) // Ctrl-C at the question declines it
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
		progress.update(result.Changed + result.skipped)
	}
}

// printChangedRuns returns an error if runs were skipped.
func (a *app) printChangedRuns(result changedRuns, pastTense string) error {
	switch {
	case a.json():
		if err := a.printJSONValue(result); err != nil {
			return err
		}
	case result.Total == 0:
		fmt.Fprintln(a.stdout, "No runs found.")
	default:
		fmt.Fprintf(a.stdout, "%s %s.\n", human.Count(result.Changed, "run"), pastTense)
		if others := result.Total - result.Changed - result.skipped; others > 0 {
			a.logf("%d more had changed in the meantime, or were %s by a request whose reply was lost.", others, pastTense)
		}
		for _, s := range result.Skipped {
			which := "run " + s.RunID
			if s.Count > 1 {
				which = fmt.Sprintf("%d runs, such as %s", s.Count, s.RunID)
			}
			if s.EqualRunID != "" {
				which += " (compare " + s.EqualRunID + ")"
			}
			a.logf("Skipped %s: %s", which, printable(s.Reason))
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

func (a *app) warnAboutArchive(message string) {
	if message != "" {
		a.logf("warning: some archived runs are left out: %s", printable(message))
	}
}

// progress reports on stderr how far a change of many runs has come, unless it is quick.
type progress struct {
	*app
	total   int
	intro   string // printed before the first report
	next    time.Time
	started bool
}

func (a *app) newProgress(total int, intro string) *progress {
	return &progress{app: a, total: total, intro: intro, next: a.now().Add(time.Second)}
}

func (p *progress) update(done int) {
	if p.now().Before(p.next) {
		return
	}
	if !p.started && p.intro != "" {
		p.logf("%s", p.intro)
	}
	format, interval := "%d of %d runs\n", 10*time.Second
	if p.stderrTTY {
		format, interval = "\r%d of %d runs", 200*time.Millisecond
	}
	fmt.Fprintf(p.stderr, format, done, p.total)
	p.started, p.next = true, p.now().Add(interval)
}

func (p *progress) close() {
	if p.started && p.stderrTTY {
		fmt.Fprint(p.stderr, "\r\x1b[K")
	}
}
