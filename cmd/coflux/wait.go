package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const (
	// initialPollTimeout and maxPollTimeout are the initial and maximum long-poll timeouts when
	// waiting without a terminal. The run's output and questions are checked between polls.
	initialPollTimeout = time.Second
	maxPollTimeout     = 10 * time.Second
	redrawInterval     = 100 * time.Millisecond
)

// runView displays a run that is being watched.
type runView interface {
	update(doc *client.Run, changed []string) // after each change; nil = everything
	tick(doc *client.Run, now time.Time)      // every redrawInterval
	finish(doc *client.Run, now time.Time)
}

// waitRun waits for a run as submit does. On a terminal it shows a live tree; otherwise it prints
// only essential messages and the run's output. If output is nil, the run's output is omitted. If
// the run fails, waitRun reports that on stderr and returns errQuiet.
func (a *app) waitRun(ctx context.Context, c *client.Client, workspace, run string, output *runOutput) error {
	if a.stdoutTTY && !a.json() {
		return a.waitTree(ctx, c, workspace, run, output)
	}
	result, err := a.awaitRoot(ctx, c, workspace, run, output)
	if err != nil {
		return detachedError(ctx, run, err)
	}
	if a.json() {
		a.warnIfMasked(result, run)
		doc, err := c.Run(ctx, workspace, run)
		if err != nil {
			return fmt.Errorf("failed to get run: %w", err)
		}
		if err := a.printJSON(doc.Raw); err != nil {
			return err
		}
	}
	if result.OK() {
		return nil
	}
	a.printFailure(result)
	return errQuiet
}

// printOutcome waits for a run and prints only its result.
func (a *app) printOutcome(ctx context.Context, c *client.Client, workspace, run string, output *runOutput) error {
	result, err := a.awaitRoot(ctx, c, workspace, run, output)
	switch {
	case err != nil:
		return detachedError(ctx, run, err)
	case !result.OK():
		a.printFailure(result)
		return errQuiet
	}
	if stream := resultStream(result); stream != "" {
		if err := a.printStream(ctx, c, workspace, stream); err == nil || ctx.Err() == nil {
			return err
		}
		return clierr.Failed(fmt.Errorf("interrupted: 'coflux runs result %s' prints the items again from the beginning", run))
	}
	a.warnIfMasked(result, run)
	text, err := a.formatResult(ctx, c, result)
	if err != nil {
		return err
	}
	if hint := pythonResultHint(result, a.opts.host, run); hint != "" {
		a.logf("%s", hint)
	}
	_, err = fmt.Fprintln(a.stdout, text)
	return err
}

// awaitRoot waits for the final outcome of the run's root step. On stderr it prints the run's
// output, its questions and, once each, the reasons why no node can run a queued step.
func (a *app) awaitRoot(ctx context.Context, c *client.Client, workspace, run string, output *runOutput) (*client.Result, error) {
	discoverNodes(ctx, c)
	reported, questions := map[string]bool{}, a.newQuestions(c)
	waited := time.Duration(0)
	for poll := initialPollTimeout; ; poll = min(2*poll, maxPollTimeout) {
		status, err := c.AwaitRun(ctx, workspace, run, poll)
		waited += poll
		if output != nil && ctx.Err() == nil {
			readErr := output.read(ctx, func() {
				for _, l := range output.take() {
					fmt.Fprintln(a.stderr, printable(l.text))
				}
			})
			if readErr != nil && ctx.Err() == nil && err == nil && status.Done {
				a.logf("%s", missingOutputWarning(run, readErr))
			}
		}
		for _, q := range questions.set(ctx, status.Questions) {
			a.logf("%s", questions.text(q))
		}
		for _, reason := range status.Reasons {
			if waited >= runview.StuckAfter && !reported[reason] {
				reported[reason] = true
				a.logf("queued: %s", reason)
			}
		}
		if c.Stale && !(err == nil && status.Done) && !reported[client.CodeNoQuorum] {
			reported[client.CodeNoQuorum] = true
			a.logf("waiting for the mesh to regain quorum, because no run can finish without it: 'coflux nodes' shows which nodes are missing or have a full disk")
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, ctx.Err()
		case client.IsCode(err, client.CodeNoQuorum):
			if err := wait.Sleep(ctx, time.Second); err != nil {
				return nil, err
			}
		case err != nil:
			return nil, fmt.Errorf("failed to get run: %w", err)
		case status.Done && status.Result != nil:
			if output != nil {
				output.warnings = status.Warnings
			}
			return status.Result, nil
		}
	}
}

// detachedError returns an error explaining that the run continues, if the wait ended because of a
// signal or because no node responds. Otherwise it returns err.
func detachedError(ctx context.Context, run string, err error) error {
	if ctx.Err() == nil {
		if apiErr := (*client.Error)(nil); errors.As(err, &apiErr) {
			return err
		}
		return clierr.WithHint(err, fmt.Sprintf("run %s continues without this command; once a node responds again, 'coflux runs inspect --wait %s' waits for it", run, run))
	}
	return clierr.Failed(fmt.Errorf("interrupted: run %s continues; 'coflux runs inspect --wait %s' waits for it again, and 'coflux runs cancel %s' stops it", run, run, run))
}

// waitTree shows the live tree until every step's latest attempt has a result.
func (a *app) waitTree(ctx context.Context, c *client.Client, workspace, run string, output *runOutput) error {
	discoverNodes(ctx, c)
	live, stop := a.follow(ctx, c, workspace, run, output)
	defer stop()
	doc, err := a.watch(ctx, c, workspace, run, a.newTreeView(run, live), allDone)
	if err != nil && ctx.Err() != nil {
		a.logf("Detached. Workflow still running: 'coflux runs inspect --wait %s' watches it again, and 'coflux runs cancel %s' stops it.", run, run)
		return nil
	}
	if err != nil {
		return detachedError(ctx, run, fmt.Errorf("failed to get run: %w", err))
	}
	return a.printTreeOutcome(ctx, c, run, doc)
}

func (a *app) newTreeView(run string, live *liveRun) *treeView {
	return &treeView{run: run, live: live, screen: a.newScreen(), readLine: a.readLine, skipped: map[string]bool{}}
}

// printTreeOutcome prints the root step's result or failure below the tree. Failures that the
// workflow caught are ignored.
func (a *app) printTreeOutcome(ctx context.Context, c *client.Client, run string, doc *client.Run) error {
	root := rootResult(doc, run)
	if root == nil || root.Successor != nil {
		return nil
	}
	if !root.OK() {
		a.printFailure(root)
		return errQuiet
	}
	a.warnIfMasked(root, run)
	if shown, err := a.printReadable(ctx, c, "Result:\n", root); shown {
		return err
	}
	if text, err := a.formatResult(ctx, c, root); err == nil && text != "null" {
		fmt.Fprintf(a.stdout, "Result: %s\n", printable(text))
		if hint := pythonResultHint(root, a.opts.host, run); hint != "" {
			a.logf("%s", hint)
		}
	}
	return nil
}

// rootResult returns the result of the latest attempt of a run's root step, or nil.
func rootResult(doc *client.Run, run string) *client.Result {
	s := doc.Steps[run+":1"]
	if s == nil {
		return nil
	}
	_, e := s.Latest()
	if e == nil {
		return nil
	}
	return e.Result
}

// allDone reports whether the latest attempt of every step has finished.
func allDone(doc *client.Run) bool {
	for _, s := range doc.Steps {
		if _, e := s.Latest(); e == nil || e.Result == nil || e.Result.Open() {
			return false
		}
	}
	return len(doc.Steps) > 0
}

// hasOpenStreams reports whether any step is still writing a stream. A step may do so after it has
// a result.
func hasOpenStreams(doc *client.Run) bool {
	for _, s := range doc.Steps {
		for _, stream := range s.Streams {
			if stream.State == "open" || stream.State == "paused" {
				return true
			}
		}
	}
	return false
}

// watch keeps view up to date until done returns true, and returns the run document at that point.
func (a *app) watch(ctx context.Context, c *client.Client, workspace, run string, view runView, done func(*client.Run) bool) (*client.Run, error) {
	ctx, cancel := context.WithCancel(ctx)
	events := make(chan client.RunEvent, 64)
	ended := make(chan error, 1)
	go func() {
		ended <- c.WatchRun(ctx, workspace, run, func(e client.RunEvent) error {
			select {
			case events <- e:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	running := true
	defer func() {
		cancel()
		if running {
			<-ended
		}
	}()
	doc, dirty := &client.Run{}, false
	ticker := time.NewTicker(redrawInterval)
	defer ticker.Stop()
	for {
		select {
		case e := <-events:
			doc.Apply(e)
			var changed []string
			for id := range e.Steps {
				changed = append(changed, id)
			}
			view.update(doc, changed)
			dirty = !e.More
		case now := <-ticker.C:
			view.tick(doc, now)
		case err := <-ended:
			running = false
			view.finish(doc, a.now())
			if err == nil {
				err = errors.New("the event stream ended")
			}
			return doc, err
		}
		if dirty && len(events) == 0 {
			dirty = false
			if done(doc) {
				view.finish(doc, a.now())
				return doc, nil
			}
		}
	}
}

// printFailure prints why a run failed, as Python would. On a terminal, library frames are folded;
// 'coflux logs' shows all of them.
func (a *app) printFailure(r *client.Result) {
	text := formatFailure(r)
	if a.stderrTTY && r.Type == client.ResultError {
		text = r.Error.Folded()
	}
	fmt.Fprintln(a.stderr, printable(text))
}

// formatFailure returns the traceback and message of an error, or else a description of the
// outcome.
func formatFailure(r *client.Result) string {
	switch r.Type {
	case client.ResultError:
		return r.Error.Traceback()
	case client.ResultTimeout:
		if r.Reason != "" {
			return "Timeout: " + r.Reason
		}
		return "Timeout"
	case client.ResultCancelled:
		return "Cancelled"
	case client.ResultAbandoned:
		if r.Reason != "" {
			return "Abandoned: " + r.Reason
		}
		return "Abandoned: the node that ran it was lost"
	case client.ResultCached, client.ResultDeferred, client.ResultSpawned:
		if r.Result != nil {
			return formatFailure(r.Result)
		}
	}
	return r.Type
}
