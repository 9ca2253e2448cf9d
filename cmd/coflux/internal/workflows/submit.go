package workflows

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const SubmitHelp = `
An argument is JSON or plain text: Joe, 42, '{"a": 1}'. If the parameter is annotated as str, every
value is a string, even 42. A quoted value, '"42"', is a string for any parameter. True, False and
None can be written as in Python. Each argument is converted according to its annotation, for
example to a date, a path or a dataclass. Invalid arguments are refused before a run is created. For
a parameter annotated as File, pass the path of a local file, which is uploaded. A list[File] takes
'["a.csv", "b.csv"]', or all remaining arguments if it is the last parameter.

On a terminal, the command shows the steps live: where each one runs, and for how long. Ctrl-C
leaves the workflow running. Without a terminal, it prints the run ID on stdout and waits for the
run to finish, showing the workflow's output on stderr. With --result, stdout gets the workflow's
result as JSON instead; see 'coflux help runs result'. If the result is a stream, each item is
printed on its own line as soon as it arrives. With -o json, stdout gets the whole run document.

If the run asks a question, the command shows it and explains how to answer. On a terminal, you can
answer directly. If no node can run a step, the command explains why. The exit status is 0 if the
workflow returned a value, and 1 otherwise.

  coflux submit --result shop/total 2026-12 | jq .revenue
`

// SubmitOptions implements "submit", which starts a workflow.
type SubmitOptions struct {
	SeparateTarget bool // module and target are two arguments
	noWait, result bool
	Named          []string
	idempotencyKey string
	delay          float64
	at             string
	retries        int
	priority       int
	requires       []string
	labels         []string
	noRequires     bool
	memo, noMemo   bool
	refresh        RefreshFlags
	Submitted      bool // a run was created
	Flags          *pflag.FlagSet
	start          time.Time // parsed from at; zero = immediately
}

func (o *SubmitOptions) AddFlags(f *pflag.FlagSet) {
	o.Flags = f
	f.StringArrayVarP(&o.Named, "arg", "a", nil, "pass an argument by name, as `NAME=VALUE` (repeatable)")
	f.BoolVar(&o.noWait, "no-wait", false, "return right after submitting, and print 'Workflow submitted (run: ID).', or the equivalent JSON with -o json")
	f.BoolVar(&o.result, "result", false, "print the workflow's result as JSON, and nothing else, on stdout")
	f.StringVar(&o.idempotencyKey, "idempotency-key", "",
		"return the workflow's run that was submitted with this `KEY` within the last 24 hours, if there is one")
	f.Var((*human.SecondsFlag)(&o.delay), "delay", "start after this many `SECONDS`, or a duration such as 5m, instead of the workflow's own delay")
	f.StringVar(&o.at, "at", "", "start at `TIME`, and return immediately: 18:30, 2h (from now), 'tomorrow 8:00', '2026-12-24 18:30' in local time, or with a time zone, 2026-12-24T18:30:00Z")
	f.IntVar(&o.priority, "priority", 0, "`PRIORITY` of the run and everything it calls, from 0 (start after others) to 9 (start before others); defaults to the workflow's priority, or 5")
	cli.AddLabelFlag(f, &o.labels, "the run")
	o.refresh.AddFlags(f)
	f.IntVar(&o.retries, "retries", 0,
		"if the workflow fails, retry it up to `N` times, after 5 seconds and then longer; 0 disables retries")
	f.StringSliceVar(&o.requires, "requires", nil, "run only on nodes that provide this tag, `NAME:VALUE`, instead of the workflow's own tags. NAME alone means NAME:true. Repeatable: if a name has several values, any one of them may match")
	f.BoolVar(&o.noRequires, "no-requires", false, "run on any node, regardless of the tags that the workflow requires")
	f.BoolVar(&o.memo, "memo", false, "let identical calls within the run share one result, even if the workflow does not enable this")
	f.BoolVar(&o.noMemo, "no-memo", false, "do not let identical calls share a result, unless their task enables this")
}

func (o *SubmitOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	module, target, args, err := o.target(ctx, a, args)
	if err != nil {
		return err
	}
	if o.Flags.Changed("delay") && !(o.delay >= 0 && o.delay <= math.MaxInt32) {
		return fmt.Errorf("delay %v is not a non-negative number of seconds: check --delay", o.delay)
	}
	if o.at != "" {
		if o.start, err = human.ParseFuture(o.at, a.Now()); err != nil {
			return err
		}
	}
	if o.retries < 0 || o.retries > 1_000_000_000 {
		return fmt.Errorf("%d is not a valid number of retries (0 or more): check --retries", o.retries)
	}
	if o.Flags.Changed("requires") && o.noRequires {
		return errors.New("--requires and --no-requires are mutually exclusive: use only one of them")
	}
	if o.result && (o.noWait || a.JSON()) {
		return errors.New("--result waits for the run to finish and prints nothing else: omit --no-wait and -o json")
	}
	if o.memo && o.noMemo {
		return errors.New("--memo and --no-memo are mutually exclusive: use only one of them")
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	if !o.noWait && o.at == "" {
		ctx = client.WithAwait(ctx)
	}
	submitted, err := o.submit(ctx, a, c, module, target, args)
	if err != nil {
		return err
	}
	workspace := submitted.WorkspaceID
	o.Submitted = true
	if submitted.Warning != "" {
		a.Logf("warning: %s", submitted.Warning)
	}
	if a.StdoutTTY && !a.JSON() {
		a.Logf("%s", a.WebURL(c, "run", submitted.RunID))
	}
	o.noWait = o.noWait || o.at != "" && !o.result
	output := runs.NewOutput(c, workspace, submitted.RunID)
	output.Shown = submitted.Warning
	if len(o.refresh.tasks) > 0 && !o.noWait && !a.JSON() && (o.result || !a.StdoutTTY) { // the tree shows them itself
		defer runs.PrintWarnings(ctx, a, c, workspace, runs.Execution{Run: submitted.RunID, Step: 1}, 1)
	} else {
		defer runs.PrintUnloggedWarnings(a, output)
	}
	switch {
	case o.noWait && a.JSON():
		return a.PrintJSONValue(submitted)
	case o.noWait:
		fmt.Fprintf(a.Stdout, "Workflow submitted (run: %s).\n", submitted.RunID)
		return nil
	case o.result:
		return runs.PrintOutcome(ctx, a, c, workspace, submitted.RunID, output)
	case !a.JSON() && !a.StdoutTTY:
		fmt.Fprintln(a.Stdout, submitted.RunID)
	}
	if a.JSON() { // the caller reads only the JSON document
		output = nil
	}
	return runs.WaitRun(ctx, a, c, workspace, submitted.RunID, output)
}

// target splits args into the workflow's module, its name and the remaining arguments.
func (o *SubmitOptions) target(ctx context.Context, a *cli.App, args []string) (module, target string, rest []string, err error) {
	if o.SeparateTarget {
		return args[0], args[1], args[2:], nil
	}
	module, target, err = a.ResolveWorkflow(ctx, args[0])
	return module, target, args[1:], err
}

// submit submits the run in a single request and lets the node parse the arguments. If the node
// refuses, it falls back to SubmitStepwise, which either explains the error or succeeds: the
// workspace may need to be created.
func (o *SubmitOptions) submit(ctx context.Context, a *cli.App, c *client.Client, module, target string, args []string) (client.Submitted, error) {
	named, err := values.ParseNamedArguments(o.Named)
	if err != nil {
		return client.Submitted{}, err
	}
	options, err := o.overrides()
	if err != nil {
		return client.Submitted{}, err
	}
	mayBeNamed := slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "=") })
	if mayBeNamed || values.MayHaveWindowsPaths(slices.Concat(args, o.Named)) {
		return o.submitParsedHere(ctx, a, c, module, target, args)
	}
	submitted, err := o.send(ctx, c, client.SubmitRequest{Workspace: a.Opts.Workspace, Module: module, Target: target, Arguments: args, Named: named, Typed: true, Options: options})
	var apiErr *client.Error
	if !errors.As(err, &apiErr) || apiErr.Status < 400 || apiErr.Status > 499 || a.Operation.Status().Unknown {
		return submitted, err
	}
	return o.submitParsedHere(ctx, a, c, module, target, args)
}

// submitParsedHere calls SubmitStepwise for the selected workspace, which it creates if necessary.
func (o *SubmitOptions) submitParsedHere(ctx context.Context, a *cli.App, c *client.Client, module, target string, args []string) (client.Submitted, error) {
	workspace, err := a.WorkspaceID(ctx, c)
	if err == nil && workspace == "" {
		workspace, err = a.CreateWorkspace(ctx, c)
	}
	if err != nil {
		return client.Submitted{}, err
	}
	return o.SubmitStepwise(ctx, c, workspace, module, target, args)
}

// overrides returns the registered options that flags override.
func (o *SubmitOptions) overrides() (map[string]json.RawMessage, error) {
	options := map[string]json.RawMessage{}
	if o.Flags.Changed("delay") {
		options["delay"] = json.RawMessage(fmt.Sprintf("%.0f", o.delay*1000))
	}
	if !o.start.IsZero() {
		options["at"] = json.RawMessage(strconv.FormatInt(o.start.UnixMilli(), 10))
	}
	if o.Flags.Changed("priority") {
		options["priority"] = json.RawMessage(strconv.Itoa(o.priority))
	}
	if o.Flags.Changed("retries") {
		options["retries"] = json.RawMessage(fmt.Sprintf(`{"limit":%d}`, o.retries))
		options["editionDefaults"] = json.RawMessage(`["backoff"]`)
	}
	if len(o.labels) > 0 {
		labels, err := cli.ParseLabels(o.labels)
		if err != nil {
			return nil, err
		}
		if options["labels"], err = json.Marshal(labels); err != nil {
			return nil, err
		}
	}
	if o.memo || o.noMemo {
		options["memo"] = json.RawMessage(fmt.Sprint(o.memo))
	}
	if o.noRequires || o.Flags.Changed("requires") {
		tags, err := json.Marshal(cli.ParseTags(o.requires))
		if err != nil {
			return nil, err
		}
		options["requires"] = tags
	}
	return options, nil
}

// SubmitStepwise fetches the parameters of a registered workflow, prepares the arguments locally
// and submits the run.
func (o *SubmitOptions) SubmitStepwise(ctx context.Context, c *client.Client, workspace, module, target string, args []string) (client.Submitted, error) {
	parameters, err := cli.RegisteredParameters(ctx, c, workspace, module, target)
	if err != nil {
		return client.Submitted{}, err
	}
	options, err := o.overrides()
	if err != nil {
		return client.Submitted{}, err
	}
	if err := values.CheckPositional(args, parameters); err != nil { // before it is taken for a file
		return client.Submitted{}, err
	}
	args, namedArgs, err := values.Uploader{C: c, Workspace: workspace}.Arguments(ctx, parameters, args, o.Named)
	if err != nil {
		return client.Submitted{}, err
	}
	positional, err := values.PositionalArguments(args, parameters)
	if err != nil {
		return client.Submitted{}, err
	}
	named, err := values.NamedArguments(namedArgs, parameters)
	if err != nil {
		return client.Submitted{}, err
	}
	submitted, err := o.send(ctx, c, client.SubmitRequest{WorkspaceID: workspace, Module: module, Target: target, Arguments: positional, Named: named, Options: options})
	if o.refresh.all && len(args) > len(parameters) && client.IsCode(err, client.CodeBadRequest) {
		return submitted, clierr.WithHint(err, "--refresh takes no value: to refresh one task, use --refresh-task TASK")
	}
	return submitted, WithArgumentHint(err, o.Named, parameters)
}

// WithArgumentHint adds a hint to a refusal: the closest parameter to an unknown argument name.
func WithArgumentHint(refusal error, named []string, parameters []client.Parameter) error {
	if !client.IsCode(refusal, client.CodeBadRequest) {
		return refusal
	}
	var known []string
	for _, p := range parameters {
		known = append(known, p.Name)
	}
	for _, arg := range named {
		if name, _, _ := strings.Cut(arg, "="); !slices.Contains(known, name) {
			return cli.DidYouMean(refusal, name, known, cli.HintFor(refusal))
		}
	}
	return refusal
}

func (o *SubmitOptions) send(ctx context.Context, c *client.Client, r client.SubmitRequest) (client.Submitted, error) {
	var err error
	if r.Refresh, err = o.refresh.Option(); err != nil {
		return client.Submitted{}, err
	}
	cli.DiscoverNodes(ctx, c)
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	r.IdempotencyKey = o.idempotencyKey
	submitted, err := c.Submit(ctx, r)
	if err != nil {
		return submitted, fmt.Errorf("failed to submit workflow: %w", err)
	}
	c.Stale = false // a successful submission means there is a leader
	return submitted, nil
}
