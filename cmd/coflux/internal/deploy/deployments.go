package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const RollbackHelp = `Makes runs use an older version of a deployment: the previous version, unless --to specifies
another. That version gets a new number, and becomes current once a node has imported it. The command
lists the schedules and triggers that it adds, changes, removes and resumes.

  coflux rollback shop
  coflux rollback shop --to 4

The versions after the restored one are bad. Their queued runs move to the restored code, and so do
all further attempts and calls of their started runs. Attempts in progress finish on their version,
except that durable workflows are replayed. A replay stops before it reuses a result that a bad version
has computed with code that has changed since: 'coflux failures' shows how to continue those runs.

With --move-started=false, the started runs keep their version. To move them later, pass
--move-started: if the current version is a rollback, and --to is not given, it only moves the runs.
If you have deployed a fix instead, pass the current version as --to: no version becomes bad, and the
runs of all other versions move to it.

A step stays if the restored code lacks its function or has another once= key for it, if its arguments
do not fit or cannot be checked, or if it has a checkpoint. So does one whose earlier calls could repeat,
such as a durable workflow whose replay does not match. The command explains these, and exits with
status 1.`

const UndeployHelp = `Removes a deployment from the workspace. Its workflows can no longer be submitted, the schedules and
triggers declared in its code are removed, and the nodes delete its code. Removal is refused while
unfinished runs need the deployment. Finished runs keep their results.`

// ListDeployments lists what is deployed in the workspace.
func ListDeployments(ctx context.Context, a *cli.App, c *client.Client, id string, _ []string) error {
	doc, err := c.Deployments(ctx, id)
	if err != nil {
		return err
	}
	if err := a.PrintList(doc.Raw, deploymentRows(doc.Value), noDeploymentsMessage); err != nil || a.JSON() {
		return err
	}
	warnAboutDeployments(a, doc.Value)
	return nil
}

// warnAboutDeployments prints what keeps the code of deployments from running.
func warnAboutDeployments(a *cli.App, deployments map[string]client.Deployment) {
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(deployments)) {
		d := deployments[name]
		if d.TakenOver {
			warnings = append(warnings, fmt.Sprintf("Another deployment has taken over from %s. New runs still use these modules from %s: %s.", name, name, cmp.Or(strings.Join(d.Modules, ", "), "none")))
		}
		for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
			if reason := d.Nodes[node]; reason != "" {
				warnings = append(warnings, fmt.Sprintf("%s is not running version %d of %s yet: %s", node, d.Version, name, cli.Printable(reason)))
			}
		}
		for _, worker := range slices.Sorted(maps.Keys(d.Workers)) {
			if reason := d.Workers[worker]; reason != "" {
				warnings = append(warnings, fmt.Sprintf("Worker %s is not running version %d of %s yet: %s", worker, d.Version, name, cli.Printable(reason)))
			}
		}
		if d.Started != nil {
			target := cmp.Or(deploy.FindVersion(d, d.Version).From, &d.Version)
			warnings = append(warnings, describeStarted(name, *target, d.Started)...)
		}
		for _, v := range d.Versions {
			for _, host := range slices.Sorted(maps.Keys(v.ImportErrors)) {
				warnings = append(warnings, fmt.Sprintf("Queued runs need version %d of %s, but %s %s", v.Version, name, host, cli.Printable(v.ImportErrors[host])))
			}
			if len(v.ImportErrors) > 0 {
				warnings = append(warnings, fmt.Sprintf("Restore what that import needs, or give the runs the current version: 'coflux runs move --queued --search version:%s@%d'. "+
					"For durable runs that have started, omit --queued.", name, v.Version))
			}
		}
		for _, reason := range d.Unmet {
			warnings = append(warnings, unmetWarning(reason))
		}
	}
	if len(warnings) > 0 {
		a.Note("\n%s", strings.Join(warnings, "\n"))
	}
}

const noDeploymentsMessage = "Nothing is deployed in this workspace."

// InspectDeployment shows the versions of one deployment.
func InspectDeployment(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.Deployments(ctx, workspace)
	if err != nil {
		return err
	}
	if err := a.PrintItem(args[0], doc.Raw, deploymentRows(doc.Value), noDeploymentsMessage); err != nil || a.JSON() {
		return err
	}
	warnAboutDeployments(a, map[string]client.Deployment{args[0]: doc.Value[args[0]]})
	return nil
}

func deploymentRows(deployments map[string]client.Deployment) [][]string {
	rows := [][]string{{"Deployment", "Version", "Deployed", "By", "Size", "Executions", "Modules", "Commit"}}
	for _, name := range slices.Sorted(maps.Keys(deployments)) {
		for _, v := range deployments[name].Versions {
			rows = append(rows, versionRow(name, deployments[name], v))
		}
	}
	return rows
}

func versionRow(name string, d client.Deployment, v client.DeploymentVersion) []string {
	number, createdBy := strconv.Itoa(v.Version), "-"
	if v.From != nil {
		number += fmt.Sprintf(" (as %d)", *v.From)
	}
	if v.Version == d.Version {
		number += " *"
	}
	if v.CreatedBy != nil {
		createdBy = *v.CreatedBy
	}
	commit := "-"
	if v.Git != nil {
		if commit = cli.Printable(fmt.Sprintf("%.7s", v.Git.Commit)); v.Git.Dirty {
			commit += "-dirty"
		}
	}
	return []string{
		name,
		number,
		human.FormatTime(v.CreatedAt),
		createdBy,
		bytesize.Format(float64(v.Size)),
		strconv.Itoa(v.Executions),
		strings.Join(v.Modules, ", "),
		commit,
	}
}

// RollbackOptions implements 'coflux rollback', which reverts to an older version.
type RollbackOptions struct {
	to                      int
	keepQueued, moveStarted bool
	changeVariables         bool
	flags                   *pflag.FlagSet
	activationOptions
}

func (o *RollbackOptions) AddFlags(f *pflag.FlagSet) {
	f.IntVar(&o.to, "to", 0, "roll back to this `VERSION`; defaults to the newest version whose code differs from the current one")
	f.BoolVar(&o.keepQueued, "keep-queued", false, "leave all runs on their version, even the queued ones")
	f.BoolVar(&o.moveStarted, "move-started", true, "give the restored code to started runs; =false opts out")
	f.BoolVar(
		&o.changeVariables,
		"change-variables",
		false,
		"do not ask before restoring the variables in pyproject.toml",
	)
	o.flags = f
	o.activationOptions.AddFlags(f)
}

func (o *RollbackOptions) Run(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	if o.keepQueued && o.asksToMove() {
		return errors.New("--move-started also moves the queued runs: omit it or --keep-queued")
	}
	o.moveStarted = o.moveStarted && !o.keepQueued
	doc, err := c.Deployments(ctx, id)
	if err != nil {
		return err
	}
	d, exists := doc.Value[args[0]]
	if !exists {
		return clierr.WithHint(errors.New("no deployment named "+args[0]+" in this workspace"), "'coflux deployments' lists them")
	}
	onlyMoves, err := o.onlyMoves(args[0], d)
	if err != nil {
		return err
	}
	result := rolledBack{Deployed: client.Deployed{Name: args[0], Version: d.Version}}
	req := client.MoveStartedRequest{WorkspaceID: id, Name: args[0], Version: o.to}
	if onlyMoves && o.to == 0 {
		req.Version = *newestRollback(d).From
	} else if !onlyMoves {
		if result, err = o.rollBack(ctx, a, c, id, args[0], d); err != nil {
			return err
		}
		req.Version = cmp.Or(o.to, result.From)
	}
	var incomplete error
	if o.moveStarted {
		if result.MovedStarted == nil { // the node has not moved them all
			if result.MovedStarted, err = moveStarted(ctx, a, c, req); err != nil {
				return err
			}
		}
		if result.MovedStarted.Before != nil || onlyMoves {
			incomplete = reportMoved(a, result.MovedStarted)
		}
	}
	restored := ""
	if req.Version == 0 {
		restored = ", which restores the code of an older version"
	} else if req.Version != result.Version {
		restored = ", which restores the code of version " + strconv.Itoa(req.Version)
	}
	return cmp.Or(a.Report(result, "New runs use version %d of %s%s.\n", result.Version, result.Name, restored), incomplete)
}

// asksToMove reports whether --move-started is given, and not just the default.
func (o *RollbackOptions) asksToMove() bool { return o.moveStarted && o.flags.Changed("move-started") }

// onlyMoves reports whether the command needs no new version. It refuses the command that an
// earlier rollback has printed if that would now undo a later deploy.
func (o *RollbackOptions) onlyMoves(name string, d client.Deployment) (bool, error) {
	switch earlier := newestRollback(d); {
	case o.moveStarted && o.to == d.Version:
		return true, nil
	case !o.asksToMove() || earlier == nil:
		return false, nil
	case earlier.Version == d.Version && (o.to == 0 || o.to == *earlier.From):
		return true, nil
	case o.to == *earlier.From:
		return false, clierr.WithHint(fmt.Errorf("version %d of %s was deployed after the rollback to version %d", d.Version, name, o.to),
			fmt.Sprintf("to keep it, and move the runs to it, use --to %d. "+
				"To roll it back too, omit --move-started", d.Version))
	}
	return false, nil
}

func newestRollback(d client.Deployment) *client.DeploymentVersion {
	for i := range d.Versions {
		if d.Versions[i].From != nil {
			return &d.Versions[i]
		}
	}
	return nil
}

// rolledBack is the JSON output of a rollback.
type rolledBack struct {
	client.Deployed
	deploy.Changes
}

// rollBack makes an older version of the deployment d current, and prints the warnings.
func (o *RollbackOptions) rollBack(ctx context.Context, a *cli.App, c *client.Client, id, name string, d client.Deployment) (rolledBack, error) {
	if deploy.FindVersion(d, d.Version).From != nil && o.to == 0 && a.Opts.RetryKey == "" {
		a.Logf(
			"warning: version %d of %s is itself a rollback. Another one restores the code that it withdrew",
			d.Version,
			name,
		)
		if err := a.ConfirmWithFlag("undo the rollback", "--to "+strconv.Itoa(d.Version-1), false); err != nil {
			return rolledBack{}, err
		}
	}
	var deployed client.Deployed
	send := func(renames client.Renames, changeKeys []string) (_ client.Deployed, err error) {
		options := client.RollbackOptions{
			Version:         o.to,
			Expects:         d.Version,
			Renames:         renames,
			KeepQueued:      o.keepQueued,
			KeepStarted:     !o.moveStarted,
			ChangeKeys:      changeKeys,
			ChangeVariables: o.changeVariables,
		}
		deployed, err = c.RollbackWithOptions(ctx, id, name, options)
		if changed := refusalDetails(err, client.CodeVariablesChanged); changed != nil {
			if err := o.confirmVariables(a, changed); err != nil {
				return deployed, err
			}
			options.ChangeVariables = true
			deployed, err = c.RollbackWithOptions(ctx, id, name, options)
		}
		return deployed, err
	}
	changes, err := o.activate(ctx, a, c, id, send)
	if errors.Is(err, cli.ErrDowngradeKept) && !o.keepQueued {
		return rolledBack{}, clierr.WithHint(err, "--keep-queued rolls back without moving the queued runs")
	}
	if err != nil {
		return rolledBack{}, err
	}
	if deployed.Warnings != nil {
		for _, warning := range *deployed.Warnings {
			a.Logf("warning: %s", cli.Printable(warning))
		}
	}
	if deployed.Notes != nil {
		for _, note := range *deployed.Notes {
			a.Logf("note: %s", cli.Printable(note))
		}
	}
	automation.WarnAboutSchedules(ctx, a, c, id)
	started := deployed.Started
	if deployed.MovedStarted != nil {
		started = deployed.MovedStarted.Before
	}
	if queued := deployed.Queued; queued != nil && started != nil && started.Movable >= queued.Movable {
		reportQueued(a, &client.QueuedRuns{Moved: queued.Moved, Staying: queued.Staying}) // --move-started covers the others
	} else {
		reportQueued(a, queued)
	}
	return rolledBack{Deployed: deployed, Changes: changes}, nil
}

// confirmVariables asks before a rollback changes variables. changed describes them by name.
func (o *RollbackOptions) confirmVariables(a *cli.App, changed map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		a.Logf("warning: the rollback changes the variable %s %s", name, cli.Printable(changed[name]))
	}
	err := a.ConfirmWithFlag("change these variables", "--change-variables", false)
	o.changeVariables = err == nil
	return err
}

// RemoveDeployment removes a deployment.
func RemoveDeployment(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	declared, manual, err := deploymentSchedules(ctx, c, id, args[0])
	if err != nil {
		return err
	}
	before, _ := c.Triggers(ctx, id, "") // only for the report
	if err := c.RemoveDeployment(ctx, id, args[0]); err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"name": args[0], "schedules": declared})
	}
	text := "Removed " + args[0]
	if len(declared) > 0 {
		text += " and the schedules in its code: " + strings.Join(declared, ", ")
	}
	fmt.Fprintln(a.Stdout, text+".")
	if after, err := c.Triggers(ctx, id, ""); err == nil {
		maps.DeleteFunc(before.Value, func(name string, _ client.Trigger) bool { _, stillExists := after.Value[name]; return stillExists })
		if len(before.Value) > 0 {
			a.Logf("Its triggers were also removed: %s.", strings.Join(slices.Sorted(maps.Keys(before.Value)), ", "))
		}
	}
	for _, name := range manual {
		a.Logf("warning: schedule %s still starts one of its workflows: remove it with 'coflux schedules delete %s'", name, name)
	}
	return nil
}

// deploymentSchedules returns the schedules that are declared in a deployment's code, and thus
// removed with it, and the schedules that were created manually for its workflows.
func deploymentSchedules(ctx context.Context, c *client.Client, workspace, name string) (declared, manual []string, err error) {
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return nil, nil, err
	}
	schedules, err := c.Schedules(ctx, workspace)
	if err != nil {
		return nil, nil, err
	}
	declared = []string{}
	for _, schedule := range slices.Sorted(maps.Keys(schedules.Value)) {
		s := schedules.Value[schedule]
		switch {
		case !slices.Contains(deployments.Value[name].Modules, s.Module):
		case s.Declared:
			declared = append(declared, schedule)
		default:
			manual = append(manual, schedule)
		}
	}
	return declared, manual, nil
}
