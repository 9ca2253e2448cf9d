package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const (
	// InitialPollTimeout and maxPollTimeout are the initial and maximum long-poll timeouts when
	// waiting without a terminal. The run's output and questions are checked between polls.
	InitialPollTimeout = time.Second
	maxPollTimeout     = 10 * time.Second
	redrawInterval     = 100 * time.Millisecond
)

// RunView displays a run that is being watched.
type RunView interface {
	Update(doc *client.Run, changed []string) // after each change; nil = everything
	Tick(doc *client.Run, now time.Time)      // every redrawInterval
	Finish(doc *client.Run, now time.Time)
}

// WaitRun waits for a run as submit does. On a terminal it shows a live tree; otherwise it prints
// only essential messages and the run's output. If output is nil, the run's output is omitted. If
// the run fails, WaitRun reports that on stderr and returns ErrQuiet.
func WaitRun(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, output *RunOutput) error {
	if a.StdoutTTY && !a.JSON() {
		return waitTree(ctx, a, c, workspace, run, output)
	}
	result, err := AwaitRoot(ctx, a, c, workspace, run, output)
	if err != nil {
		return detachedError(ctx, run, err)
	}
	if a.JSON() {
		values.WarnIfMasked(a, result, run)
		doc, err := c.Run(ctx, workspace, run)
		if err != nil {
			return fmt.Errorf("failed to get run: %w", err)
		}
		if err := a.PrintJSON(doc.Raw); err != nil {
			return err
		}
	}
	if result.OK() {
		return nil
	}
	PrintFailure(a, result)
	return cli.ErrQuiet
}

// PrintOutcome waits for a run and prints only its result.
func PrintOutcome(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, output *RunOutput) error {
	result, err := AwaitRoot(ctx, a, c, workspace, run, output)
	switch {
	case err != nil:
		return detachedError(ctx, run, err)
	case !result.OK():
		PrintFailure(a, result)
		return cli.ErrQuiet
	}
	if stream := resultStream(result); stream != "" {
		if err := printStream(ctx, a, c, workspace, stream); err == nil || ctx.Err() == nil {
			return err
		}
		return clierr.Failed(fmt.Errorf("interrupted: 'coflux runs result %s' prints the items again from the beginning", run))
	}
	values.WarnIfMasked(a, result, run)
	text, err := FormatResult(ctx, a, c, result)
	if err != nil {
		return err
	}
	if hint := values.PythonResultHint(result, a.Opts.Host, run); hint != "" {
		a.Logf("%s", hint)
	}
	_, err = fmt.Fprintln(a.Stdout, text)
	return err
}

// AwaitRoot waits for the final outcome of the run's root step. On stderr it prints the run's
// output, its questions and, once each, the reasons why no node can run a queued step.
func AwaitRoot(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, output *RunOutput) (*client.Result, error) {
	cli.DiscoverNodes(ctx, c)
	reported, questions := map[string]bool{}, NewQuestions(a, c)
	waited := time.Duration(0)
	for poll := InitialPollTimeout; ; poll = min(2*poll, maxPollTimeout) {
		status, err := c.AwaitRun(ctx, workspace, run, poll)
		waited += poll
		if output != nil && ctx.Err() == nil {
			readErr := output.Read(ctx, func() {
				for _, l := range output.Take() {
					fmt.Fprintln(a.Stderr, cli.Printable(l.text))
				}
			})
			if readErr != nil && ctx.Err() == nil && err == nil && status.Done {
				a.Logf("%s", MissingOutputWarning(run, readErr))
			}
		}
		for _, q := range questions.Set(ctx, status.Questions) {
			a.Logf("%s", questions.Text(q))
		}
		for _, reason := range status.Reasons {
			if waited >= runview.StuckAfter && !reported[reason] {
				reported[reason] = true
				a.Logf("queued: %s", reason)
			}
		}
		if c.Stale && !(err == nil && status.Done) && !reported[client.CodeNoQuorum] {
			reported[client.CodeNoQuorum] = true
			a.Logf("waiting for the mesh to regain quorum, because no run can finish without it: 'coflux nodes' shows which nodes are missing or have a full disk")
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
func waitTree(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, output *RunOutput) error {
	cli.DiscoverNodes(ctx, c)
	live, stop := Follow(ctx, a, c, workspace, run, output)
	defer stop()
	doc, err := Watch(ctx, a, c, workspace, run, NewTreeView(a, run, live), AllDone)
	if err != nil && ctx.Err() != nil {
		a.Logf("Detached. Workflow still running: 'coflux runs inspect --wait %s' watches it again, and 'coflux runs cancel %s' stops it.", run, run)
		return nil
	}
	if err != nil {
		return detachedError(ctx, run, fmt.Errorf("failed to get run: %w", err))
	}
	return printTreeOutcome(ctx, a, c, run, doc)
}

func NewTreeView(a *cli.App, run string, live *LiveRun) *TreeView {
	return &TreeView{run: run, Live: live, Screen: a.NewScreen(), readLine: a.ReadLine, skipped: map[string]bool{}}
}

// printTreeOutcome prints the root step's result or failure below the tree. Failures that the
// workflow caught are ignored.
func printTreeOutcome(ctx context.Context, a *cli.App, c *client.Client, run string, doc *client.Run) error {
	root := RootResult(doc, run)
	if root == nil || root.Successor != nil {
		return nil
	}
	if !root.OK() {
		PrintFailure(a, root)
		return cli.ErrQuiet
	}
	values.WarnIfMasked(a, root, run)
	if shown, err := values.PrintReadable(ctx, a, c, "Result:\n", root); shown {
		return err
	}
	if text, err := FormatResult(ctx, a, c, root); err == nil && text != "null" {
		fmt.Fprintf(a.Stdout, "Result: %s\n", cli.Printable(text))
		if hint := values.PythonResultHint(root, a.Opts.Host, run); hint != "" {
			a.Logf("%s", hint)
		}
	}
	return nil
}

// RootResult returns the result of the latest attempt of a run's root step, or nil.
func RootResult(doc *client.Run, run string) *client.Result {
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

// AllDone reports whether the latest attempt of every step has finished.
func AllDone(doc *client.Run) bool {
	for _, s := range doc.Steps {
		if _, e := s.Latest(); e == nil || e.Result == nil || e.Result.Open() {
			return false
		}
	}
	return len(doc.Steps) > 0
}

// HasOpenStreams reports whether any step is still writing a stream. A step may do so after it has
// a result.
func HasOpenStreams(doc *client.Run) bool {
	for _, s := range doc.Steps {
		for _, stream := range s.Streams {
			if stream.State == "open" || stream.State == "paused" {
				return true
			}
		}
	}
	return false
}

// Watch keeps view up to date until done returns true, and returns the run document at that point.
func Watch(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, view RunView, done func(*client.Run) bool) (*client.Run, error) {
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
			view.Update(doc, changed)
			dirty = !e.More
		case now := <-ticker.C:
			view.Tick(doc, now)
		case err := <-ended:
			running = false
			view.Finish(doc, a.Now())
			if err == nil {
				err = errors.New("the event stream ended")
			}
			return doc, err
		}
		if dirty && len(events) == 0 {
			dirty = false
			if done(doc) {
				view.Finish(doc, a.Now())
				return doc, nil
			}
		}
	}
}

// PrintFailure prints why a run failed, as Python would. On a terminal, library frames are folded;
// 'coflux logs' shows all of them.
func PrintFailure(a *cli.App, r *client.Result) {
	text := FormatFailure(r)
	if a.StderrTTY && r.Type == client.ResultError {
		text = r.Error.Folded()
	}
	fmt.Fprintln(a.Stderr, cli.Printable(text))
}

// FormatFailure returns the traceback and message of an error, or else a description of the
// outcome.
func FormatFailure(r *client.Result) string {
	switch r.Type {
	case client.ResultError:
		return r.Error.Traceback()
	case client.ResultTimeout:
		if r.Reason != "" {
			return "Timeout: " + r.Reason
		}
		return "Timeout"
	case client.ResultCancelled:
		if runview.HasExpired(r) {
			return "Cancelled: " + r.Reason
		}
		return "Cancelled"
	case client.ResultAbandoned:
		if r.Reason != "" {
			return "Abandoned: " + r.Reason
		}
		return "Abandoned: the node that ran it was lost"
	case client.ResultCached, client.ResultDeferred, client.ResultSpawned:
		if r.Result != nil {
			return FormatFailure(r.Result)
		}
	}
	return r.Type
}

// PrintWarnings prints the warnings of a step from an attempt on, except those already printed.
func PrintWarnings(ctx context.Context, a *cli.App, c *client.Client, workspace string, e Execution, from int, printed ...string) {
	run, err := c.Run(ctx, workspace, e.Run)
	if err != nil || run.Value.Steps[e.StepID()] == nil {
		return
	}
	attempts := run.Value.Steps[e.StepID()].Executions
	for n := from; attempts[strconv.Itoa(n)] != nil; n++ {
		for _, warning := range attempts[strconv.Itoa(n)].Warnings {
			if !slices.Contains(printed, warning) {
				a.Logf("warning: %s", cli.Printable(warning))
			}
		}
	}
}

// WaitStep waits for a rerun step to finish, in attempt e.attempt or a later one, and prints its
// outcome.
func WaitStep(ctx context.Context, a *cli.App, c *client.Client, workspace string, e Execution) error {
	cli.DiscoverNodes(ctx, c)
	var view RunView = noView{}
	if a.StdoutTTY && !a.JSON() {
		live, stop := Follow(ctx, a, c, workspace, e.Run, nil)
		defer stop()
		view = NewTreeView(a, e.Run, live)
	}
	doc, err := Watch(ctx, a, c, workspace, e.Run, view, func(doc *client.Run) bool {
		step := doc.Steps[e.StepID()]
		if step == nil {
			return false
		}
		attempt, x := step.Latest()
		return attempt >= e.Attempt && x.Result != nil && !x.Result.Open()
	})
	if err != nil {
		return detachedError(ctx, e.Run, fmt.Errorf("failed to get run: %w", err))
	}
	if a.JSON() {
		full, err := c.Run(ctx, workspace, e.Run)
		if err != nil {
			return fmt.Errorf("failed to get run: %w", err)
		}
		if err := a.PrintJSON(full.Raw); err != nil {
			return err
		}
	}
	_, x := doc.Steps[e.StepID()].Latest()
	if !x.Result.OK() {
		PrintFailure(a, x.Result)
		return cli.ErrQuiet
	}
	if root := RootResult(doc, e.Run); root != nil && !root.OK() && root.Type != client.ResultCancelled && !isConnection(doc, e.Run) {
		a.Logf("Step %d succeeded, but its workflow had already failed. 'coflux runs rerun %s:1' reruns the workflow; finished steps are reused only if the run is durable or memoized.", e.Step, e.Run)
	}
	return nil
}

// noView is a RunView that prints nothing.
type noView struct{}

func (noView) Update(*client.Run, []string)  {}
func (noView) Tick(*client.Run, time.Time)   {}
func (noView) Finish(*client.Run, time.Time) {}

// isConnection reports whether the root of a run is a notebook or script, which starts without a
// node.
func isConnection(doc *client.Run, run string) bool {
	_, root := doc.Steps[run+":1"].Latest()
	return root.AssignedAt != nil && root.Node == nil
}
