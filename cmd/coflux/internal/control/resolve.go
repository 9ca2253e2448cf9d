package control

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const ResolveHelp = `
First look the call up in the records of its receiver. If it has happened, pass the result that it
would have returned. If it has not, it is made again, with a new idempotency key if it has once=.

  coflux failures resolve RUN:STEP --value ch_81
  coflux failures resolve RUN:STEP --no-effect

The run continues once all of its outcomes are known, unless it was cancelled or dismissed, or has
handled the error. If that would repeat successful steps, the command asks first.
`

// ResolveOptions implements 'coflux failures resolve'.
type ResolveOptions struct {
	ContinueOptions
	value    string
	noEffect bool
	flags    *pflag.FlagSet
}

func (o *ResolveOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.value, "value", "", "the call has happened, and this `VALUE` is its result")
	f.BoolVar(&o.noEffect, "no-effect", false, "the call has not happened")
	o.ContinueOptions.AddFlags(f)
}

func (o *ResolveOptions) Run(ctx context.Context, a *cli.App, args []string) (err error) {
	if o.flags.Changed("value") == o.noEffect {
		return clierr.WithHint(errors.New("pass either --value or --no-effect"),
			"if the call has happened, add --value and its result. If it has not, add --no-effect")
	}
	req := client.ResolveOutcomeRequest{StepID: args[0], NoEffect: o.noEffect, Note: o.Note, Repeat: o.Yes}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	req.WorkspaceID = workspace
	if !o.noEffect {
		if req.Result, err = values.ParseResult(o.value, stepTypes(ctx, c, workspace, req.StepID).Result); err != nil {
			return err
		}
	}
	if req.At, err = unknownSince(ctx, c, workspace, req.StepID); err != nil {
		return err
	}
	resolved, err := resolveOutcome(ctx, a, c, req)
	if err != nil {
		return err
	}
	if resolved.RunID == "" {
		reason := cli.Printable(resolved.Reason)
		return a.Report(resolved, "Recorded the outcome. The run was not continued: %s.\n", reason)
	}
	if o.noWait {
		return a.Report(resolved, "Recorded the outcome. Run %s continues.\n", resolved.RunID)
	}
	a.Logf("Recorded the outcome. Run %s continues.", resolved.RunID)
	if err := runs.WaitRun(ctx, a, c, workspace, resolved.RunID, nil); err != nil {
		return err
	}
	a.Logf("Run %s has completed.", resolved.RunID)
	return nil
}

// unknownSince returns when the outcome of a step became unknown, or 0 if its run does not list it.
func unknownSince(ctx context.Context, c *client.Client, workspace, step string) (int64, error) {
	if !IsStepID(step) { // the node explains that
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	run, _, _ := strings.Cut(step, ":")
	effects, err := c.RunUnknownEffects(ctx, workspace, run)
	if err != nil && !client.IsCode(err, client.CodeNotFound) { // a key outlives its run
		return 0, err
	}
	for _, effect := range effects {
		if effect.StepID == step && effect.Conflict == "" {
			return effect.At, nil
		}
	}
	return 0, nil
}

// resolveOutcome sends a request, and asks for confirmation if steps would be rerun.
func resolveOutcome(
	ctx context.Context,
	a *cli.App,
	c *client.Client,
	req client.ResolveOutcomeRequest,
) (client.ResolvedOutcome, error) {
	reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	resolved, err := c.ResolveOutcome(reqCtx, req)
	if req.Repeat || !client.IsCode(err, client.CodeWouldRepeat) {
		return resolved, err
	}
	a.Logf("warning: %s. To record only the outcome, dismiss the run first.", clierr.Message(err))
	if err := a.ConfirmAction("continue the run"); err != nil {
		return resolved, err
	}
	req.Repeat = true
	return resolveOutcome(ctx, a, c, req)
}
