package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const rollbackHelp = `Makes new runs use an older version of a deployment: the previous version, unless --to specifies
another. That version gets a new number, and becomes current once a node has imported it. Runs that
have not started move off the withdrawn version, and the others keep it. The command counts the
queued runs, and lists the schedules and triggers that it adds, changes, removes and resumes.

  coflux rollback shop
  coflux rollback shop --to 4`

const undeployHelp = `Removes a deployment from the workspace. Its workflows can no longer be submitted, the schedules and
triggers declared in its code are removed, and the nodes delete its code. Removal is refused while
unfinished runs need the deployment. Finished runs keep their results.`

// listDeployments lists what is deployed in the workspace.
func listDeployments(ctx context.Context, a *app, c *client.Client, id string, _ []string) error {
	doc, err := c.Deployments(ctx, id)
	if err != nil {
		return err
	}
	if err := a.printList(doc.Raw, deploymentRows(doc.Value), noDeploymentsMessage); err != nil || a.json() {
		return err
	}
	a.warnAboutDeployments(doc.Value)
	return nil
}

// warnAboutDeployments prints what keeps the code of deployments from running.
func (a *app) warnAboutDeployments(deployments map[string]client.Deployment) {
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(deployments)) {
		d := deployments[name]
		if d.TakenOver {
			warnings = append(warnings, fmt.Sprintf("Another deployment has taken over from %s. New runs still use these modules from %s: %s.", name, name, cmp.Or(strings.Join(d.Modules, ", "), "none")))
		}
		for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
			if reason := d.Nodes[node]; reason != "" {
				warnings = append(warnings, fmt.Sprintf("%s is not running version %d of %s yet: %s", node, d.Version, name, printable(reason)))
			}
		}
		for _, worker := range slices.Sorted(maps.Keys(d.Workers)) {
			if reason := d.Workers[worker]; reason != "" {
				warnings = append(warnings, fmt.Sprintf("Worker %s is not running version %d of %s yet: %s", worker, d.Version, name, printable(reason)))
			}
		}
		for _, v := range d.Versions {
			for _, host := range slices.Sorted(maps.Keys(v.ImportErrors)) {
				warnings = append(warnings, fmt.Sprintf("Queued runs need version %d of %s, but %s %s", v.Version, name, host, printable(v.ImportErrors[host])))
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
		a.note("\n%s", strings.Join(warnings, "\n"))
	}
}

const noDeploymentsMessage = "Nothing is deployed in this workspace."

// inspectDeployment shows the versions of one deployment.
func inspectDeployment(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	doc, err := c.Deployments(ctx, workspace)
	if err != nil {
		return err
	}
	if err := a.printItem(args[0], doc.Raw, deploymentRows(doc.Value), noDeploymentsMessage); err != nil || a.json() {
		return err
	}
	a.warnAboutDeployments(map[string]client.Deployment{args[0]: doc.Value[args[0]]})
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
		if commit = printable(fmt.Sprintf("%.7s", v.Git.Commit)); v.Git.Dirty {
			commit += "-dirty"
		}
	}
	return []string{name, number, human.FormatTime(v.CreatedAt), createdBy, humanize.Bytes(uint64(v.Size)), strconv.Itoa(v.Executions), strings.Join(v.Modules, ", "), commit}
}

// rollbackOptions implements 'coflux rollback', which reverts to an older version.
type rollbackOptions struct {
	to         int
	keepQueued bool
	renameOptions
}

func (o *rollbackOptions) AddFlags(f *pflag.FlagSet) {
	f.IntVar(&o.to, "to", 0, "roll back to this `VERSION`; defaults to the newest version whose code differs from the current one")
	f.BoolVar(&o.keepQueued, "keep-queued", false, "leave the runs that have not started on their version")
	o.renameOptions.AddFlags(f)
}

func (o *rollbackOptions) run(ctx context.Context, a *app, c *client.Client, id string, args []string) error {
	doc, err := c.Deployments(ctx, id)
	if err != nil {
		return err
	}
	d, exists := doc.Value[args[0]]
	if !exists {
		return clierr.WithHint(errors.New("no deployment named "+args[0]+" in this workspace"), "'coflux deployments' lists them")
	}
	var deployed client.Deployed
	changes, err := o.activate(ctx, a, c, id, func(renames client.Renames) (_ client.Deployed, err error) {
		deployed, err = c.RollbackWithOptions(ctx, id, args[0], client.RollbackOptions{Version: o.to, Expects: d.Version, Renames: renames, KeepQueued: o.keepQueued})
		return deployed, err
	})
	if errors.Is(err, errDowngradeKept) && !o.keepQueued {
		return clierr.WithHint(err, "--keep-queued rolls back without moving the queued runs")
	}
	if err != nil {
		return err
	}
	if deployed.Warnings != nil {
		for _, warning := range *deployed.Warnings {
			a.logf("warning: %s", printable(warning))
		}
	}
	warnAboutSchedules(ctx, a, c, id)
	result := struct {
		client.Deployed
		deploy.Changes
	}{deployed, changes}
	a.reportQueued(deployed.Queued)
	restored := "an older version"
	if from := cmp.Or(o.to, deployed.From); from != 0 {
		restored = "version " + strconv.Itoa(from)
	}
	if previous := deploy.FindVersion(d, d.Version); o.to == 0 && previous.From != nil && deployed.Version != d.Version {
		a.logf("warning: version %d was itself a rollback, which this has undone. If that was a mistake, run 'coflux rollback %s --to %[1]d'", d.Version, deployed.Name)
	}
	if deployed.From == 0 && deployed.Version != d.Version && !o.keepQueued && deploy.FindVersion(d, d.Version).Executions > 0 {
		a.logf("warning: queued runs may stay on version %d, because moving them requires 0.5.0 or newer on every node", d.Version)
	}
	return a.report(result, "New runs use version %d of %s, which restores the code of %s.\n", deployed.Version, deployed.Name, restored)
}

// removeDeployment removes a deployment.
func removeDeployment(ctx context.Context, a *app, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	declared, manual, err := deploymentSchedules(ctx, c, id, args[0])
	if err != nil {
		return err
	}
	before, _ := c.Triggers(ctx, id, "") // older nodes do not support triggers
	if err := c.RemoveDeployment(ctx, id, args[0]); err != nil {
		return err
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"name": args[0], "schedules": declared})
	}
	text := "Removed " + args[0]
	if len(declared) > 0 {
		text += " and the schedules in its code: " + strings.Join(declared, ", ")
	}
	fmt.Fprintln(a.stdout, text+".")
	if after, err := c.Triggers(ctx, id, ""); err == nil {
		maps.DeleteFunc(before.Value, func(name string, _ client.Trigger) bool { _, stillExists := after.Value[name]; return stillExists })
		if len(before.Value) > 0 {
			a.logf("Its triggers were also removed: %s.", strings.Join(slices.Sorted(maps.Keys(before.Value)), ", "))
		}
	}
	for _, name := range manual {
		a.logf("warning: schedule %s still starts one of its workflows: remove it with 'coflux schedules delete %s'", name, name)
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
