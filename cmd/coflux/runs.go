package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const inspectHelp = `
Shows the steps of a run, where they ran, and its result, or one step and the steps that it called.
For a run in progress, the command shows its current state and exits. With --wait, it waits for the
run to finish, with a live view on a terminal and silently otherwise.

The exit status is 0 if the run succeeded, and 1 if it failed or is still in progress. With
--no-wait, the exit status indicates only whether the run could be shown.
`

// runsInspectOptions implements 'coflux runs inspect'.
type runsInspectOptions struct{ wait, noWait bool }

func (o *runsInspectOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.wait, "wait", false, "wait for the run to finish, which may take days if it asks a question")
	f.BoolVar(&o.noWait, "no-wait", false, "exit with status 0 if the run could be shown, regardless of its outcome")
}

func (o *runsInspectOptions) run(ctx context.Context, a *app, args []string) error {
	if o.wait && o.noWait {
		return errors.New("--wait and --no-wait are mutually exclusive: use only one of them")
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	e, err := a.resolveExecution(ctx, c, workspace, args[0])
	switch {
	case err != nil:
		return err
	case e.step > 1:
		return o.inspectStep(ctx, a, c, workspace, e)
	case o.wait && (a.json() || a.stdoutTTY):
		return a.waitRun(ctx, c, workspace, e.run, nil)
	case o.wait:
		if _, err := a.awaitRoot(ctx, c, workspace, e.run, nil); err != nil {
			return detachedError(ctx, e.run, err)
		}
	}
	err = a.inspect(ctx, c, workspace, e.run)
	if o.noWait && errors.Is(err, errQuiet) {
		return nil
	}
	return err
}

// inspectStep prints one step of a run and the steps that it called.
func (o *runsInspectOptions) inspectStep(ctx context.Context, a *app, c *client.Client, workspace string, e execution) error {
	if o.wait {
		return a.waitStep(ctx, c, workspace, e)
	}
	doc, err := c.Run(ctx, workspace, e.run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	x, err := e.find(&doc.Value)
	if err != nil {
		return err
	}
	if a.json() {
		var raw struct{ Steps map[string]json.RawMessage }
		if err := json.Unmarshal(doc.Raw, &raw); err != nil {
			return fmt.Errorf("decode the run: %w", err)
		}
		err = a.printJSON(raw.Steps[e.stepID()])
	} else {
		a.printLines(runview.Subtree(e.run, e.stepID(), &doc.Value, a.now()))
	}
	if err != nil || o.noWait || runview.State(x) == "done" {
		return err
	}
	if runview.State(x) == "failed" {
		a.printFailure(x.Result)
	}
	return errQuiet
}

// inspect prints the current state of a run.
func (a *app) inspect(ctx context.Context, c *client.Client, workspace, run string) error {
	doc, err := c.Run(ctx, workspace, run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	root := rootResult(&doc.Value, run)
	finished := root != nil && !root.Open()
	switch {
	case a.json():
		if err := a.printJSON(doc.Raw); err != nil || finished && root.OK() {
			return err
		}
		if finished {
			a.printFailure(root)
		}
		return errQuiet
	case finished:
		a.printTree(run, &doc.Value)
		fmt.Fprintln(a.stdout, printable(formatStart(&doc.Value)))
		return a.printTreeOutcome(ctx, c, run, &doc.Value)
	}
	a.printTree(run, &doc.Value)
	fmt.Fprintln(a.stdout, printable(formatStart(&doc.Value)))
	if status, err := c.AwaitRun(ctx, workspace, run, 0); err == nil { // without a leader, only the steps are shown
		questions := a.newQuestions(c)
		questions.set(ctx, status.Questions)
		a.printLines(questions.lines())
	}
	a.logf("The run is still in progress. 'coflux runs inspect --wait %s' waits for it to finish.", run)
	return errQuiet
}

// formatStart describes when a run was started, by whom, and with which labels.
func formatStart(doc *client.Run) string {
	text := "Started " + human.FormatTime(doc.CreatedAt)
	switch {
	case doc.CreatedBy != nil:
		text += " by " + cmp.Or(doc.CreatedBy.Name, doc.CreatedBy.ExternalID)
	case doc.Schedule != "":
		text += " by schedule " + doc.Schedule
	case doc.Parent != nil:
		text += " by " + doc.Parent.ExecutionID
	}
	if len(doc.Labels) > 0 {
		text += ", with labels " + formatLabels(doc.Labels)
	}
	if doc.UnhandledFailures > 0 {
		text += "; it has " + human.Count(doc.UnhandledFailures, "unhandled failure")
	}
	if doc.ValuesExpiredAt != 0 {
		text += "; its large values expired " + human.FormatTime(doc.ValuesExpiredAt)
	}
	return text
}

func (a *app) printTree(run string, doc *client.Run) {
	a.printLines(runview.Tree(run, doc, a.now(), nil))
}

func (a *app) printLines(lines []term.Line) {
	if a.stdoutTTY {
		width, _ := a.size()
		lines = term.Wrap(lines, width)
	}
	for _, l := range lines {
		fmt.Fprintln(a.stdout, l.Render(0, a.styled()))
	}
}

// execution identifies a run, one of its steps, or an attempt of that step. Zero means unspecified.
type execution struct {
	run           string
	step, attempt int
	task          string // task name that identifies the step until resolveStep resolves it to a number
}

func parseExecution(s string) (execution, error) {
	parts := strings.Split(s, ":")
	e := execution{run: parts[0]}
	syntaxErr := fmt.Errorf("%q is not of the form RUN, RUN:STEP or RUN:STEP:ATTEMPT", s)
	if suggestion := strings.ReplaceAll(s, "/", ":"); suggestion != s {
		if _, err := parseExecution(suggestion); err == nil {
			return e, clierr.WithHint(syntaxErr, "did you mean "+suggestion+"?")
		}
	}
	if !bareName.MatchString(e.run) || len(parts) > 3 {
		return e, syntaxErr
	}
	for i, p := range parts[1:] {
		n, err := strconv.Atoi(p)
		switch {
		case i == 0 && err != nil && bareName.MatchString(p):
			e.task = p
		case err != nil || n < 1:
			return e, syntaxErr
		case i == 0:
			e.step = n
		default:
			e.attempt = n
		}
	}
	return e, nil
}

func (e execution) stepID() string { return fmt.Sprintf("%s:%d", e.run, e.step) }

// find returns the execution that e identifies. The attempt defaults to the latest one, and the
// step to the root step.
func (e execution) find(doc *client.Run) (*client.Execution, error) {
	if err := e.resolveStep(doc); err != nil {
		return nil, err
	}
	number := max(e.step, 1)
	step := doc.Steps[fmt.Sprintf("%s:%d", e.run, number)]
	if step == nil {
		return nil, fmt.Errorf("step %d not found in run %s", number, e.run)
	}
	if e.attempt > 0 {
		x := step.Executions[strconv.Itoa(e.attempt)]
		if x == nil {
			return nil, fmt.Errorf("execution attempt %d not found for step %d in run %s", e.attempt, number, e.run)
		}
		return x, nil
	}
	_, x := step.Latest()
	if x == nil {
		return nil, fmt.Errorf("no execution found for step %d in run %s", number, e.run)
	}
	return x, nil
}

// runsResultOptions implements 'coflux runs result'.
type runsResultOptions struct{ unmask bool }

func (o *runsResultOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.unmask, "unmask", false, "show secrets instead of ***. This needs the worker or admin role, and is audited")
}

func (o *runsResultOptions) run(ctx context.Context, a *app, args []string) error {
	e, err := parseExecution(args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.Run(ctx, workspace, e.run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	x, err := e.find(&doc.Value)
	switch {
	case err != nil:
		return err
	case x.Result == nil, e.step <= 1 && x.Result.Type == client.ResultSpawned && x.Result.Open(), // it has continued as new
		!a.json() && x.Result.Type == client.ResultCached && x.Result.Open(): // it shares the outcome of another call
		return clierr.WithHint(clierr.Failed(fmt.Errorf("no result yet")), fmt.Sprintf("'coflux runs inspect --wait %s' waits for it", e.run))
	case o.unmask && x.Result.OK():
		if x.Result, err = c.UnmaskResult(ctx, workspace, x.ExecutionID); err != nil {
			return fmt.Errorf("failed to unmask the result: %w", err)
		}
	}
	a.warnIfMasked(x.Result, args[0])
	switch {
	case a.json(): // the JSON includes the outcome, and scripts expect status 0
		if runview.State(x) == "failed" {
			a.logf(`warning: %s did not succeed, but with -o json the exit status is 0. Check the "type" field, or omit -o json`, args[0])
		}
		return a.printJSON(x.Result.Raw)
	case resultStream(x.Result) != "":
		err = a.printStream(ctx, c, workspace, resultStream(x.Result))
	case e.step <= 1 && e.attempt == 0 && unfinishedStream(doc.Value.Steps[e.run+":1"]) != "":
		err = a.printStream(ctx, c, workspace, unfinishedStream(doc.Value.Steps[e.run+":1"]))
	default:
		err = a.printResult(ctx, c, x.Result, e)
	}
	if err == nil && runview.State(x) == "failed" {
		return errQuiet
	}
	return err
}

func (a *app) printResult(ctx context.Context, c *client.Client, r *client.Result, e execution) error {
	if shown, err := a.printReadable(ctx, c, "", r); shown {
		return err
	}
	text, err := a.formatResult(ctx, c, r)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, printable(text))
	if hint := pythonResultHint(r, a.opts.host, e.run); hint != "" && e.step <= 1 {
		a.logf("%s", hint)
	}
	return nil
}

// formatResult formats a result's value as JSON, or else describes the outcome. A result that
// refers to another execution is resolved to that execution's result.
func (a *app) formatResult(ctx context.Context, c *client.Client, r *client.Result) (string, error) {
	for r.Result != nil {
		r = r.Result
	}
	switch r.Type {
	case client.ResultValue:
		return human.ValueJSON(ctx, c, r.Value)
	case client.ResultError:
		return r.Error.Traceback(), nil
	}
	return formatFailure(r), nil
}
