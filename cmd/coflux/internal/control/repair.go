package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const RepairHelp = `
Without a step, the command repairs the step that caused the run to fail, which may be one item of a
map. Values use the same syntax as for submit. The run shows who repaired it, along with the note.

  coflux runs repair RUN:charge --value '{"paid": true}' --note 'the bank confirmed it by phone'
  coflux runs repair RUN:load --arg 2=2026-12-01

--arg selects an argument by name, or by its position in the step's call, starting at 1. The other
arguments are unchanged.

A failed workflow continues with the repaired step. If it was not durable when it ran, its other
steps are rerun: the command lists them and asks for confirmation first.

The step keeps the new arguments for later attempts. Annotations validate them, and convert them to
dates, dataclasses and similar types. For a File, pass the path of a local file. If the step fails
again, its caller receives that error, and you can repair it again. An argument added by the failed
repair is then dropped, unless you pass it again.

A provided result must be null or fit the return annotation, to which it is converted. Neither that
nor the result of overridden arguments is cached. A caller that caught the error and succeeded is
not rerun. A strict run stops if the new value would make it repeat a later call.

You can repair a step that is running or waiting for a retry, which stops its attempt, but not a
whole batch of a map. A failed call that the workflow makes again may become a new step, which
replaces the old one. A strict run refuses to rerun the old step or to repair its arguments, and
names the new one. Other runs get a warning.
`

// ContinueOptions specifies how a run continues after a repair.
type ContinueOptions struct {
	Note        string
	Yes, noWait bool
}

func (o *ContinueOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.Note, "note", "", "show this `TEXT` in the run as an explanation")
	f.BoolVarP(&o.Yes, "yes", "y", false, "do not prompt before rerunning steps that have succeeded")
	f.BoolVar(&o.noWait, "no-wait", false, "do not wait for the run to finish")
}

// RunsRepairOptions implements 'coflux runs repair', which overrides a step's arguments or its
// result.
type RunsRepairOptions struct {
	ContinueOptions
	value      string
	named      []string
	noContinue bool
	flags      *pflag.FlagSet
}

func (o *RunsRepairOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.value, "value", "", "use this `VALUE` as the result of the step, instead of running it")
	f.StringArrayVarP(&o.named, "arg", "a", nil, "run the step with a different argument, `POSITION=VALUE` (repeatable)")
	f.BoolVar(&o.noContinue, "alone", false, "do not continue the workflow yet, because other steps also need repairs")
	o.ContinueOptions.AddFlags(f)
}

func (o *RunsRepairOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.flags.Changed("value") == (len(o.named) > 0) {
		return clierr.WithHint(errors.New("pass either --value or --arg"), "use 'coflux fix RUN' to repair the code")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	step, err := StepToRepair(ctx, a, c, workspace, args[0])
	if err != nil {
		return err
	}
	if step.stopped {
		return clierr.WithHint(fmt.Errorf("run %s was stopped before a new call, so no step has caused its failure", step.Run),
			fmt.Sprintf("its error lists the ways to continue. To repair a step, name it as %s:STEP. 'coflux runs inspect %[1]s' shows the error and the steps", step.Run))
	}
	if step.itemWithoutStep {
		return clierr.WithHint(fmt.Errorf("run %s failed because of an item in step %s, a batch of %s, and that item has no step of its own to repair", step.Run, step.ID(), step.Target),
			fmt.Sprintf("'coflux runs rerun %s' reruns the failed items, each in its own step. "+
				"Only a durable workflow keeps the results of the other items. "+
				"To repair the workflow itself, specify it: %[1]s:1", step.Run))
	}
	r := client.RepairRequest{Step: step.ID(), Note: o.Note, Alone: o.noContinue}
	message := "Step %s, %s, now has the result that you provided."
	types := stepTypes(ctx, c, workspace, step.ID())
	if len(o.named) > 0 {
		message = "Step %s, %s, is running with the new arguments."
		r.Arguments, err = replacedArguments(ctx, c, workspace, step.Step, types.Parameters, o.named)
	} else {
		r.Result, err = values.ParseResult(o.value, types.Result)
	}
	if err != nil {
		return err
	}
	if len(r.Arguments) > 0 && step.StepNumber > 1 {
		history, err := ReadHistory(ctx, c, workspace, step.Run, step.StepNumber)
		if err != nil {
			return err
		}
		if history.Value.RepeatedCall != "" {
			if err := confirmRepeatedCall(a, history.Value.RepeatedCall, o.Yes); err != nil {
				return err
			}
		}
	}
	if err := o.ConfirmReruns(ctx, a, c, workspace, &r); err != nil {
		return err
	}
	return o.ContinueRun(ctx, a, c, workspace, r, fmt.Sprintf(message, step.ID(), step.Target))
}

// stepTypes returns the annotations of a step, or none. It ignores errors, because a step's run may have been
// deleted, and the node validates the values anyway.
func stepTypes(ctx context.Context, c *client.Client, workspace, stepID string) client.FunctionTypes {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	run, number, _ := strings.Cut(stepID, ":")
	doc, err := c.Step(ctx, workspace, run, number)
	if err != nil || doc.Value.Types == nil {
		return client.FunctionTypes{}
	}
	return *doc.Value.Types
}

// replacedArguments returns the new arguments as JSON, keyed by position or name, and uploads their files. An
// argument without a type that was a string remains a string, even if the new value looks like a number.
func replacedArguments(
	ctx context.Context,
	c *client.Client,
	workspace string,
	step *client.Step,
	parameters []client.Parameter,
	args []string,
) (map[string]string, error) {
	named, err := values.ParseNamedArguments(args)
	if err != nil {
		return nil, err
	}
	parse := func(name, input string, p client.Parameter) (string, error) {
		input, err := values.Uploader{C: c, Workspace: workspace}.Argument(ctx, p, input)
		if err != nil {
			return "", err
		}
		text, err := values.ParseArgument(input, p)
		if err != nil {
			return "", fmt.Errorf("--arg %s is not valid JSON: %w", name, err)
		}
		return text, nil
	}
	replaced := map[string]string{}
	for name, input := range named {
		position, err := strconv.Atoi(name)
		if isName := err != nil; isName && len(step.Parameters) > 0 { // the node knows whether the parameters have moved
			if replaced[name], err = parse(name, input, parameterNamed(name, parameters, step)); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			position = 1 + slices.IndexFunc(parameters, func(p client.Parameter) bool { return p.Name == name })
		}
		if position < 1 && err != nil && len(parameters) == 0 && step.StepNumber > 1 {
			return nil, clierr.WithHint(fmt.Errorf("--arg %s: task arguments are specified by position, not by name", name), "count from 1, as in --arg 1=VALUE. The call was "+runview.CallText(step))
		}
		if position < 1 {
			return nil, clierr.WithHint(fmt.Errorf("unknown parameter %s of %s", name, step.Target), "use its position, starting at 1, as in --arg 1=VALUE. The call was "+runview.CallText(step))
		}
		var parameter client.Parameter
		if position <= len(step.Parameters) {
			parameter = parameterNamed(step.Parameters[position-1], parameters, step)
		} else if position <= len(parameters) {
			parameter = parameters[position-1]
		}
		if parameter.Annotation == nil && wasString(step, position) {
			parameter.Annotation = new("str")
		}
		if replaced[strconv.Itoa(position)], err = parse(name, input, parameter); err != nil {
			return nil, err
		}
	}
	return replaced, nil
}

// parameterNamed returns the parameter with a name. Without an annotation, it has the type of the step's
// argument.
func parameterNamed(name string, registered []client.Parameter, step *client.Step) (parameter client.Parameter) {
	if i := slices.IndexFunc(registered, func(p client.Parameter) bool { return p.Name == name }); i >= 0 {
		parameter = registered[i]
	}
	if i := slices.Index(step.Parameters, name); i >= 0 && parameter.Annotation == nil && wasString(step, i+1) {
		parameter.Annotation = new("str")
	}
	return parameter
}

// wasString reports whether a step's argument at position was originally a string. It ignores
// values set by earlier repairs, which may have been mistakes.
func wasString(s *client.Step, position int) bool {
	latest, _ := s.Latest()
	for attempt := 2; attempt <= latest; attempt++ {
		if e := s.Executions[strconv.Itoa(attempt)]; e != nil && e.Repair != nil && slices.Contains(e.Repair.Arguments, position) {
			return slices.Contains(e.Repair.Texts, position)
		}
	}
	return position <= len(s.Arguments) && strings.HasPrefix(string(s.Arguments[position-1].Data), `"`)
}

// ConfirmReruns checks whether a repair would be refused, and asks for confirmation if steps would
// be rerun.
func (o *ContinueOptions) ConfirmReruns(ctx context.Context, a *cli.App, c *client.Client, workspace string, r *client.RepairRequest) error {
	reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	dryRun := *r
	dryRun.Check = true
	_, err := c.RepairStep(reqCtx, workspace, dryRun)
	if e, _ := runs.ParseExecution(r.Step); err == nil && !r.Alone {
		history, err := ReadHistory(ctx, c, workspace, e.Run, 1)
		if err != nil {
			return err
		}
		codeOnly := len(r.Arguments) == 0 && r.Result == "" && r.ResultValue == ""
		return runs.ConfirmDiscardFailure(a, history.Value, e.Run, o.Yes, codeOnly, "")
	}
	if !client.IsCode(err, client.CodeWouldRepeat) {
		return err
	}
	a.Logf("warning: %s", clierr.Message(err))
	if r.Repeat = true; o.Yes {
		return nil
	}
	return a.ConfirmAction("run them again")
}

// ContinueRun sends a repair, and waits for the run.
func (o *ContinueOptions) ContinueRun(ctx context.Context, a *cli.App, c *client.Client, workspace string, r client.RepairRequest, summary string) error {
	reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	repaired, err := c.RepairStep(reqCtx, workspace, r)
	if err != nil {
		return err
	}
	if repaired.Warning != "" {
		a.Logf("warning: %s", repaired.Warning)
	}
	switch {
	case repaired.GoesOn != "":
		a.Logf("%s", strings.TrimSpace(summary+" Run "+repaired.GoesOn+" continues."))
	case r.Alone:
		a.Logf("%s Its workflow is not rerun. If that has failed, a rerun or the next repair without --alone continues it.", summary)
	default:
		a.Logf("%s", strings.TrimSpace(summary+" Its caller has not failed, so it is not rerun."))
	}
	if e, err := runs.ParseExecution(repaired.ExecutionID); err == nil && len(r.Arguments) > 0 && (o.noWait || !a.StdoutTTY) {
		runs.PrintWarnings(reqCtx, a, c, workspace, e, e.Attempt)
	}
	if o.noWait && a.JSON() {
		return a.PrintJSONValue(repaired)
	}
	if o.noWait {
		return nil
	}
	if repaired.GoesOn != "" {
		if err = runs.WaitRun(ctx, a, c, workspace, repaired.GoesOn, nil); err == nil {
			a.Logf("Run %s has completed.", repaired.GoesOn)
		}
		return err
	}
	e, err := runs.ParseExecution(repaired.ExecutionID)
	if err != nil {
		return err
	}
	if err = runs.WaitStep(ctx, a, c, workspace, e); err == nil {
		a.Logf("Step %s has completed.", e.StepID())
	}
	return err
}

// stopErrorType is the type of the error with which a strict run stops.
const stopErrorType = "NondeterminismError"

// failedStep is a step with the run that it belongs to.
type failedStep struct {
	*client.Step
	Run string
	// itemWithoutStep is set if the step is a batch that stands in for one of its failed items.
	itemWithoutStep bool
	// stopped is set if the step was not named, and a strict run has stopped it.
	stopped bool
}

func (s failedStep) ID() string { return s.Run + ":" + strconv.Itoa(s.StepNumber) }

// StepToRepair returns the step named by stepArg. If stepArg names a run, it returns the innermost
// step from which the run's failure originated, which may be in a workflow that the run called.
func StepToRepair(ctx context.Context, a *cli.App, c *client.Client, workspace, stepArg string) (failedStep, error) {
	e, err := runs.ResolveRunOrStep(ctx, a, c, workspace, stepArg)
	if err != nil {
		return failedStep{}, err
	}
	for run := e.Run; ; {
		doc, err := c.Run(ctx, workspace, run)
		if err != nil {
			return failedStep{}, fmt.Errorf("failed to get run: %w", err)
		}
		step := doc.Value.Steps[run+":"+strconv.Itoa(max(e.Step, 1))]
		switch {
		case step == nil:
			return failedStep{}, cli.NotFound(fmt.Sprintf("run %s has no step %d", run, e.Step))
		case e.Step != 0:
			return failedStep{Step: step, Run: run}, nil
		case runview.Failure(step) == nil:
			return failedStep{}, clierr.WithHint(fmt.Errorf("run %s has not failed", run), fmt.Sprintf("specify one of its steps, as in %s:2. 'coflux runs inspect %[1]s' shows them", run))
		}
		for {
			cause, certain := rootCause(&doc.Value, step)
			if cause == nil || !certain && ParentBatch(&doc.Value, step) != nil {
				break
			}
			step = cause
		}
		if writer := streamWriter(&doc.Value, step); writer != nil {
			return failedStep{Step: writer, Run: run}, nil
		}
		if batch := ParentBatch(&doc.Value, step); batch != nil {
			return failedStep{Step: batch, Run: run, itemWithoutStep: true}, nil
		}
		_, x := step.Latest()
		joined := x.Result.Type == "cached" && step.StepNumber == 1 && x.Result.Execution != nil // it has the failure of another run
		if x.Result.Type != "spawned" && !joined {
			stop := runview.Failure(step).Error
			return failedStep{Step: step, Run: run, stopped: stop != nil && stop.Type == stopErrorType}, nil
		}
		run, _, _ = strings.Cut(x.Result.Execution.ExecutionID, ":")
	}
}

// rootCause returns the call whose failure s propagated, or nil if s itself failed. If several
// calls failed with the same error, it returns the one named in the traceback. If the traceback
// names none of them, certain is false.
func rootCause(doc *client.Run, s *client.Step) (cause *client.Step, certain bool) {
	stepErr := runview.Failure(s).Error
	_, x := s.Latest()
	for _, child := range x.Children {
		step := doc.Steps[child.StepID]
		if step == nil || stepErr == nil || step.StepNumber <= s.StepNumber {
			continue
		}
		switch r := runview.Failure(step); {
		case r == nil:
		case r.Error != nil && r.Error.Type == stepErr.Type && r.Error.Message == stepErr.Message:
			if slices.ContainsFunc(stepErr.Frames, func(f client.Frame) bool {
				return f.File == "" && f.Name != nil && strings.Contains(*f.Name+",", ", step "+child.StepID+",")
			}) {
				return step, true
			}
			cause = cmp.Or(cause, step)
		case (r.Error == nil || r.Error.Type == "internal") && strings.HasPrefix(stepErr.Type, "coflux."): // timed out, crashed or lost
			return cmp.Or(cause, step), true
		}
	}
	return cause, false
}

// stepFramePattern matches the name of the traceback frame that names the step an exception came
// from.
var stepFramePattern = regexp.MustCompile(`, step (\w+:\d+), on node `)

// streamWriter returns the step whose stream raised the error that s propagated, or nil. The
// writing step counts as completed, because its result was the stream.
func streamWriter(doc *client.Run, s *client.Step) (writer *client.Step) {
	stepErr := runview.Failure(s).Error
	if stepErr == nil {
		return nil
	}
	for _, frame := range stepErr.Frames {
		if frame.File != "" || frame.Name == nil {
			continue
		}
		if m := stepFramePattern.FindStringSubmatch(*frame.Name); m != nil && doc.Steps[m[1]] != nil {
			for _, stream := range doc.Steps[m[1]].Streams {
				if stream.State == "errored" {
					writer = doc.Steps[m[1]]
				}
			}
		}
	}
	return writer
}

// itemFramePattern matches the name of the traceback frame of an item that has no step of its own.
var itemFramePattern = regexp.MustCompile(`(?s)^([^(,]+).*, item (\d+)$`)

// ParentBatch returns the batch containing the item whose failure s propagated, if the item has no
// step of its own. That is the case in the oldest stored runs, and in maps with a very large number
// of failures.
func ParentBatch(doc *client.Run, s *client.Step) *client.Step {
	stepErr := runview.Failure(s).Error
	if stepErr == nil {
		return nil
	}
	target, index := "", -1
	for _, frame := range stepErr.Frames {
		if frame.File == "" && frame.Name != nil {
			if m := itemFramePattern.FindStringSubmatch(*frame.Name); m != nil {
				target = m[1]
				index, _ = strconv.Atoi(m[2]) // the pattern matches only digits
			}
		}
	}
	var found *client.Step
	_, x := s.Latest()
	for _, child := range x.Children {
		batch := doc.Steps[child.StepID]
		if batch == nil || batch.Items == 0 {
			continue
		}
		if _, e := batch.Latest(); e == nil || e.FailedItems == 0 {
			continue
		}
		if strings.HasSuffix(stepErr.Type, ".ExecutionTimeout") && strings.Contains(stepErr.Message, ": "+batch.Target+" took longer") {
			return batch // a timeout has no frames
		}
		if first := firstIndex(batch); batch.Target == target && first <= index && index < first+batch.Items {
			found = batch // use the last match: a batch that exceeds its time limit defers its remaining items
		}
	}
	return found
}

// firstIndex returns the position of a batch's first item in its map.
func firstIndex(batch *client.Step) int {
	var settings struct{ Items []any } // alternating keys and values, see _parallel/_map.py
	if len(batch.Arguments) < 2 || json.Unmarshal(batch.Arguments[1].Data, &settings) != nil {
		return 0
	}
	for i := 0; i+1 < len(settings.Items); i += 2 {
		if first, ok := settings.Items[i+1].(float64); ok && settings.Items[i] == "first" {
			return int(first)
		}
	}
	return 0
}
