package daemon

import (
	"fmt"
	"io"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/upgrade"
)

const checkUpgradeHelp = `%s [node flags]

Reports what will happen when this version opens a node's data: whether old and new nodes can run
side by side, what will be converted, which code gets other defaults, which runs may repeat a task,
which workflows may return other results, and what you must do first. Run the new binary with the
flags, environment variables and configuration file of the old node, which may still be running. It
imports the modules of --repo, and changes none of the node's data.

The exit status is 0 if you can upgrade as is, and 1 if you must do something first.

`

func checkUpgradeMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	s := newSettings()
	err := s.parse(args, env)
	if err == nil && s.help {
		fmt.Fprintf(stdout, checkUpgradeHelp, program)
		return 0
	}
	if err == nil {
		err = s.check()
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	s.cfg.Secret, _ = env(keys.SecretEnvVar)
	u, err := upgrade.Check(s.cfg)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	printUpgrade(stdout, s, u)
	if u.Prerequisite != nil || len(u.Defaults.ImportCalls) > 0 {
		return exitFailed
	}
	return 0
}

func printUpgrade(out io.Writer, s *settings, u upgrade.Upgrade) {
	instructions := "Old and new nodes can run side by side: upgrade one machine at a time."
	if u.NeedsFullStop {
		instructions = "Old and new nodes cannot share a mesh: stop all nodes and workers, upgrade them, " +
			"and start them again. Or upgrade to version " + state.BaselineRelease + " first."
	}
	if u.Nodes < 2 {
		instructions = "The mesh has no other nodes: stop this one, upgrade it, and start it again."
	}
	fmt.Fprintf(out, "%s was written by %s. Version %s can open it.\n", s.cfg.DataDir, u.Version, version.String())
	fmt.Fprintln(out, instructions)
	fmt.Fprintln(out, "'coflux docs upgrading' has the steps and changes for each version, and says how long you can downgrade.")
	if u.MigratesOptions {
		fmt.Fprintln(out, "Workflow options are converted at startup. Runs, results, files and logs are unchanged.")
	}
	for _, c := range u.Schedules {
		fmt.Fprintf(out, "Schedule %s (project %s, workspace %s) is changed from %q to %q, which keeps its days.\n",
			c.Name, c.Project, c.Workspace, c.Cron, c.Equivalent)
		if c.IsDeclared {
			fmt.Fprintln(out, "Make the same change in its code, or the next registration reverts it.")
		}
	}
	if runs := u.UnrecordedRuns; len(runs) > 0 {
		fmt.Fprintf(out, "Warning: after the upgrade, a durable run repeats the tasks that have failed so far, "+
			"even if it has handled the failure. If that would do harm, let these runs finish first: %s.\n",
			strings.Join(runs, ", "))
	}
	for _, p := range u.SecretParameters {
		fmt.Fprintf(out, "Warning: workflow %s(%s) in workspace %s gets a plain string for a SecretStr parameter, "+
			"but this version passes a SecretStr, which is formatted as ********** and changes once= keys. "+
			"To keep its results, annotate the parameter as str, or call get_secret_value() after the upgrade.\n",
			p.Workflow, strings.Join(p.Parameters, ", "), p.Workspace)
	}
	for _, change := range u.Triggers {
		fmt.Fprintf(out, "Once the upgrade is final, the finished() trigger of %s.\n", change)
	}
	printDefaults(out, u.Defaults)
	fmt.Fprintln(out, removedNames)
	if u.Prerequisite != nil {
		fmt.Fprintf(out, "Before upgrading: %v\n", u.Prerequisite)
	}
}

// removedNames lists what scripts may still use. The node's data does not show whether they do.
const removedNames = "If your scripts use these, remove them. They had no effect, and are now refused: " +
	"the flag --yes of 'coflux init', the setting edition in [tool.coflux], " +
	"and the fields hasSetup, queuedLatest and hasLayout of POST /api/deploy and /api/plan_deploy."

// newDefaults summarizes the table in node/docs/reference-upgrading.md.
const newDefaults = "With the new defaults, a durable run stops if its replay makes other calls, and cannot use a " +
	"Checkpoint. Equal questions are asked separately, an unknown once= outcome stops its callers, retries wait " +
	"at least 5 seconds, and caches start empty. First run your tests with this version's Python package."

func printDefaults(out io.Writer, c upgrade.ChangedDefaults) {
	say := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	if len(c.Versions) > 0 {
		say("These keep the old defaults until you deploy them again: %s.", strings.Join(c.Versions, ", "))
	}
	if len(c.Modules) > 0 {
		say("New runs of these modules get the new defaults once every node and worker is upgraded: %s. "+
			"Unfinished runs (%d) keep the old ones.", strings.Join(c.Modules, ", "), c.Runs)
	}
	if len(c.Versions)+len(c.Modules) > 0 {
		say(newDefaults)
		if c.OnceKeys > 0 {
			say("Failed once= keys that were first tried over 23 hours ago, or at an unknown time (%d), become "+
				"unknown at their next call. To retry them without a decision, do so before the upgrade.", c.OnceKeys)
		}
	}
	if len(c.Editions) > 0 {
		say("Before you deploy these modules again, remove the line edition from [tool.coflux]: %s.",
			strings.Join(c.Editions, ", "))
	}
	for _, problem := range c.Unchecked {
		say("Not checked for calls during the import: %s", problem)
	}
	for _, problem := range c.ImportCalls {
		say("Before upgrading, change this module, or its runs will stay queued: %s", problem)
		say(`To keep the call, set import-calls = "allow" in [tool.coflux].`)
	}
}
