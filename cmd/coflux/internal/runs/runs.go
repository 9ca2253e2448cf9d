package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const InspectHelp = `
Shows the steps of a run, where they ran, and its result, or one step and the steps that it called.
For a run in progress, the command shows its current state and exits. With --wait, it waits for the
run to finish, with a live view on a terminal and silently otherwise.

The exit status is 0 if the run succeeded, and 1 if it failed or is still in progress. With
--no-wait, the exit status indicates only whether the run could be shown.
`

// RunsInspectOptions implements 'coflux runs inspect'.
type RunsInspectOptions struct{ wait, noWait bool }

func (o *RunsInspectOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.wait, "wait", false, "wait for the run to finish, which may take days if it asks a question")
	f.BoolVar(&o.noWait, "no-wait", false, "exit with status 0 if the run could be shown, regardless of its outcome")
}

func (o *RunsInspectOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.wait && o.noWait {
		return errors.New("--wait and --no-wait are mutually exclusive: use only one of them")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	e, err := resolveExecution(ctx, a, c, workspace, args[0])
	switch {
	case err != nil:
		return err
	case e.Step > 1:
		return o.inspectStep(ctx, a, c, workspace, e)
	case o.wait && (a.JSON() || a.StdoutTTY):
		return WaitRun(ctx, a, c, workspace, e.Run, nil)
	case o.wait:
		if _, err := AwaitRoot(ctx, a, c, workspace, e.Run, nil); err != nil {
			return detachedError(ctx, e.Run, err)
		}
	}
	err = inspect(ctx, a, c, workspace, e.Run)
	if o.noWait && errors.Is(err, cli.ErrQuiet) {
		return nil
	}
	return err
}

// inspectStep prints one step of a run and the steps that it called.
func (o *RunsInspectOptions) inspectStep(ctx context.Context, a *cli.App, c *client.Client, workspace string, e Execution) error {
	if o.wait {
		return WaitStep(ctx, a, c, workspace, e)
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	x, err := e.Find(&doc.Value)
	if err != nil {
		return err
	}
	if a.JSON() {
		var raw struct{ Steps map[string]json.RawMessage }
		if err := json.Unmarshal(doc.Raw, &raw); err != nil {
			return fmt.Errorf("decode the run: %w", err)
		}
		err = a.PrintJSON(raw.Steps[e.StepID()])
	} else {
		PrintLines(a, runview.Subtree(e.Run, e.StepID(), &doc.Value, a.Now()))
	}
	if err != nil || o.noWait || runview.State(x) == "done" {
		return err
	}
	if runview.State(x) == "failed" {
		PrintFailure(a, x.Result)
	}
	return cli.ErrQuiet
}

// inspect prints the current state of a run.
func inspect(ctx context.Context, a *cli.App, c *client.Client, workspace, run string) error {
	doc, err := c.Run(ctx, workspace, run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	root := RootResult(&doc.Value, run)
	finished := root != nil && !root.Open()
	switch {
	case a.JSON():
		if err := a.PrintJSON(doc.Raw); err != nil || finished && root.OK() {
			return err
		}
		if finished {
			PrintFailure(a, root)
		}
		return cli.ErrQuiet
	case finished:
		printTree(a, run, &doc.Value)
		fmt.Fprintln(a.Stdout, cli.Printable(formatStart(&doc.Value)))
		return printTreeOutcome(ctx, a, c, run, &doc.Value)
	}
	printTree(a, run, &doc.Value)
	fmt.Fprintln(a.Stdout, cli.Printable(formatStart(&doc.Value)))
	if status, err := c.AwaitRun(ctx, workspace, run, 0); err == nil { // without a leader, only the steps are shown
		questions := NewQuestions(a, c)
		questions.Set(ctx, status.Questions)
		PrintLines(a, questions.lines())
	}
	a.Logf("The run is still in progress. 'coflux runs inspect --wait %s' waits for it to finish.", run)
	return cli.ErrQuiet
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
		text += ", with labels " + cli.FormatLabels(doc.Labels)
	}
	if doc.UnhandledFailures > 0 {
		text += "; it has " + human.Count(doc.UnhandledFailures, "unhandled failure")
	}
	if doc.ValuesExpiredAt != 0 {
		text += "; its large values expired " + human.FormatTime(doc.ValuesExpiredAt)
	}
	return text
}

func printTree(a *cli.App, run string, doc *client.Run) {
	PrintLines(a, runview.Tree(run, doc, a.Now(), nil))
}

func PrintLines(a *cli.App, lines []term.Line) {
	if a.StdoutTTY {
		width, _ := a.Size()
		lines = term.Wrap(lines, width)
	}
	for _, l := range lines {
		fmt.Fprintln(a.Stdout, l.Render(0, a.Styled()))
	}
}

// Execution identifies a run, one of its steps, or an attempt of that step. Zero means unspecified.
type Execution struct {
	Run           string
	Step, Attempt int
	Task          string // task name that identifies the step until ResolveStep resolves it to a number
}

func ParseExecution(s string) (Execution, error) {
	parts := strings.Split(s, ":")
	e := Execution{Run: parts[0]}
	syntaxErr := fmt.Errorf("%q is not of the form RUN, RUN:STEP or RUN:STEP:ATTEMPT", s)
	if suggestion := strings.ReplaceAll(s, "/", ":"); suggestion != s {
		if _, err := ParseExecution(suggestion); err == nil {
			return e, clierr.WithHint(syntaxErr, "did you mean "+suggestion+"?")
		}
	}
	if !cli.BareName.MatchString(e.Run) || len(parts) > 3 {
		return e, syntaxErr
	}
	for i, p := range parts[1:] {
		n, err := strconv.Atoi(p)
		switch {
		case i == 0 && err != nil && cli.BareName.MatchString(p):
			e.Task = p
		case err != nil || n < 1:
			return e, syntaxErr
		case i == 0:
			e.Step = n
		default:
			e.Attempt = n
		}
	}
	return e, nil
}

func (e Execution) StepID() string { return fmt.Sprintf("%s:%d", e.Run, e.Step) }

// Find returns the execution that e identifies. The attempt defaults to the latest one, and the
// step to the root step.
func (e Execution) Find(doc *client.Run) (*client.Execution, error) {
	if err := e.ResolveStep(doc); err != nil {
		return nil, err
	}
	number := max(e.Step, 1)
	step := doc.Steps[fmt.Sprintf("%s:%d", e.Run, number)]
	if step == nil {
		return nil, fmt.Errorf("step %d not found in run %s", number, e.Run)
	}
	if e.Attempt > 0 {
		x := step.Executions[strconv.Itoa(e.Attempt)]
		if x == nil {
			return nil, fmt.Errorf("execution attempt %d not found for step %d in run %s", e.Attempt, number, e.Run)
		}
		return x, nil
	}
	_, x := step.Latest()
	if x == nil {
		return nil, fmt.Errorf("no execution found for step %d in run %s", number, e.Run)
	}
	return x, nil
}

// RunsResultOptions implements 'coflux runs result'.
type RunsResultOptions struct{ unmask bool }

func (o *RunsResultOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.unmask, "unmask", false, "show secrets instead of ***. This needs the worker or admin role, and is audited")
}

func (o *RunsResultOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	e, err := ParseExecution(args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	x, err := e.Find(&doc.Value)
	switch {
	case err != nil:
		return err
	case x.Result == nil, e.Step <= 1 && x.Result.Type == client.ResultSpawned && x.Result.Open(), // it has continued as new
		!a.JSON() && x.Result.Type == client.ResultCached && x.Result.Open(): // it shares the outcome of another call
		return clierr.WithHint(clierr.Failed(fmt.Errorf("no result yet")), fmt.Sprintf("'coflux runs inspect --wait %s' waits for it", e.Run))
	case o.unmask && x.Result.OK():
		if x.Result, err = c.UnmaskResult(ctx, workspace, x.ExecutionID); err != nil {
			return fmt.Errorf("failed to unmask the result: %w", err)
		}
	}
	values.WarnIfMasked(a, x.Result, args[0])
	switch {
	case a.JSON():
		err = a.PrintJSON(x.Result.Raw)
	case resultStream(x.Result) != "":
		err = printStream(ctx, a, c, workspace, resultStream(x.Result))
	case e.Step <= 1 && e.Attempt == 0 && unfinishedStream(doc.Value.Steps[e.Run+":1"]) != "":
		err = printStream(ctx, a, c, workspace, unfinishedStream(doc.Value.Steps[e.Run+":1"]))
	default:
		err = printResult(ctx, a, c, x.Result, e)
	}
	if err == nil && runview.State(x) == "failed" {
		return cli.ErrQuiet
	}
	return err
}

func printResult(ctx context.Context, a *cli.App, c *client.Client, r *client.Result, e Execution) error {
	if shown, err := values.PrintReadable(ctx, a, c, "", r); shown {
		return err
	}
	text, err := FormatResult(ctx, a, c, r)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Stdout, cli.Printable(text))
	if hint := values.PythonResultHint(r, a.Opts.Host, e.Run); hint != "" && e.Step <= 1 {
		a.Logf("%s", hint)
	}
	return nil
}

// FormatResult formats a result's value as JSON, or else describes the outcome. A result that
// refers to another execution is resolved to that execution's result.
func FormatResult(ctx context.Context, a *cli.App, c *client.Client, r *client.Result) (string, error) {
	for r.Result != nil {
		r = r.Result
	}
	switch r.Type {
	case client.ResultValue:
		return human.ValueJSON(ctx, c, r.Value)
	case client.ResultError:
		return r.Error.Traceback(), nil
	}
	return FormatFailure(r), nil
}
