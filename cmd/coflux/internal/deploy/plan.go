package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// plan implements --dry-run.
func (o *DeployOptions) plan(ctx context.Context, a *cli.App, p *deploy.Project) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	workspace, err := a.WorkspaceID(ctx, c)
	if err != nil {
		return err
	}
	if workspace == "" {
		return clierr.WithHint(cli.NotFound("workspace not found: "+a.Opts.Workspace),
			"a dry run creates nothing: select the workspace that the code will be merged into")
	}
	deployer := deploy.Deployer{
		Client: c, WorkspaceID: workspace, WorkspaceName: a.Opts.Workspace, Replace: o.replace, Progress: progress(a),
	}
	answers := deploy.Answers{
		Renames:    o.renames(),
		ChangeKeys: o.changeKeys,
		AllowOlder: o.allowOlder,
		UndoRepair: o.yes,
	}
	plan, err := deployer.Plan(ctx, p, answers, importLocally)
	if err != nil {
		if !a.JSON() {
			warnings, notes := deployer.FailureMessages(ctx, p, err)
			printMessages(a, warnings, notes)
		}
		return err
	}
	if a.JSON() {
		err = a.PrintJSONValue(plan)
	} else {
		_, err = fmt.Fprint(a.Stdout, formatPlan(plan))
	}
	if err == nil && len(plan.Problems) > 0 {
		return clierr.Failed(fmt.Errorf("the plan has %s", human.Count(len(plan.Problems), "problem")))
	}
	return err
}

// maxPlanLines limits each section, so that a plan fits in the comment on a pull request.
const maxPlanLines = 50

// formatPlan returns text that reads well both in a terminal and as Markdown.
func formatPlan(plan *deploy.Plan) string {
	var text strings.Builder
	section := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(&text, "\n%s:\n", title)
		}
		for _, line := range lines[:min(len(lines), maxPlanLines)] {
			fmt.Fprintf(&text, "- %s\n", cli.Printable(line))
		}
		if more := len(lines) - maxPlanLines; more > 0 {
			fmt.Fprintf(&text, "- and %d more, which -o json lists\n", more)
		}
	}
	fmt.Fprintln(&text, planHeadline(plan))
	section("Problems", plan.Problems)
	section("Workflows", describeFunctions(plan.Workflows, plan.Callers))
	section("Tasks", describeFunctions(plan.Tasks, plan.Callers))
	section("Schedules and triggers", plan.Automation)
	var settings []string
	for _, change := range plan.Settings {
		settings = append(settings, deploy.DescribeSettingChange(change))
	}
	section("Settings", settings)
	section("Packages", describePackages(plan.Packages))
	section("Cached tasks that would run again", describeRecomputed(plan))
	section("Waiting runs", describeWaitingRuns(plan))
	section("Drift, which the deploy keeps", plan.Drift)
	section("Warnings", plan.Warnings)
	return text.String()
}

func planHeadline(plan *deploy.Plan) string {
	switch {
	case plan.Version == 0:
		return fmt.Sprintf("%s would be deployed to workspace %s for the first time.", plan.Name, plan.Workspace)
	case plan.Changed:
		return fmt.Sprintf("%s would replace its version %d in workspace %s.", plan.Name, plan.Version, plan.Workspace)
	}
	return fmt.Sprintf("%s %d is already deployed in workspace %s.", plan.Name, plan.Version, plan.Workspace)
}

func describeFunctions(changes client.FunctionChanges, callers map[string][]string) (lines []string) {
	for _, name := range changes.Added {
		lines = append(lines, "added: "+name)
	}
	for _, name := range changes.Changed {
		if len(callers[name]) > 0 {
			name += ", which is called by " + strings.Join(callers[name], " and ")
		}
		lines = append(lines, "changed: "+name)
	}
	for _, name := range changes.Removed {
		lines = append(lines, "removed: "+name)
	}
	for _, name := range changes.Uncompared {
		lines = append(lines, "may have changed: "+name)
	}
	return lines
}

func describePackages(changes []deploy.PackageChange) (lines []string) {
	for _, c := range changes {
		switch {
		case c.Before == "":
			lines = append(lines, fmt.Sprintf("added: %s %s", c.Name, c.After))
		case c.After == "":
			lines = append(lines, fmt.Sprintf("removed: %s %s", c.Name, c.Before))
		default:
			lines = append(lines, fmt.Sprintf("changed: %s %s → %s", c.Name, c.Before, c.After))
		}
	}
	return lines
}

// describeRecomputed cannot name the tasks that read a variable, because only a call shows that.
func describeRecomputed(plan *deploy.Plan) []string {
	lines := slices.Clone(plan.Recomputed)
	for _, c := range plan.Settings {
		isSame := c.Before != nil && c.After != nil && *c.Before == *c.After
		if c.Kind == "variable" && !isSame && plan.Version > 0 {
			lines = append(lines, "any that reads the variable "+c.Name)
		}
	}
	if len(lines) > 0 {
		lines = append(lines, "any whose arguments then differ")
	}
	if len(plan.Packages) > 0 && plan.Version > 0 {
		lines = append(lines, "results that the old packages have computed stay cached: --refresh replaces them")
	}
	return lines
}

func describeWaitingRuns(plan *deploy.Plan) (lines []string) {
	for _, workflow := range slices.Sorted(maps.Keys(plan.WaitingRuns)) {
		runs := human.Count(plan.WaitingRuns[workflow], "unfinished run")
		lines = append(lines, fmt.Sprintf("%s of %s, whose code changes", runs, workflow))
	}
	lines = append(lines, describeQueued(plan.Queued)...)
	if len(plan.WaitingRuns) > 0 {
		lines = append(lines, "Started runs keep their version. After the deploy, 'coflux runs check' "+
			"replays the durable ones with the new code.")
	}
	return lines
}
