package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// command is an entry in the command table.
type command struct {
	name     string // space-separated words
	args     string // arguments, as shown in the usage
	short    string // one-line description
	long     string // long description, or empty
	min, max int    // number of arguments; max < 0 = any
	hidden   bool
	rawArgs  bool // the command parses everything after its name itself
	lists    bool // 'NOUN list' is an alias
	offline  bool // contacts no mesh, so errors in the configuration file are ignored

	// Exactly one of run and make is set.
	run  runFunc        // a command without flags
	make func() options // a command with flags
}

// options returns a new instance of the command's flags and implementation.
func (c *command) options() options {
	if c.run != nil {
		return c.run
	}
	return c.make()
}

// group is a section of the command table.
type group struct {
	title    string
	common   string // the most frequently used commands
	commands []command
}

// groups returns the command table, by section.
func groups() []group {
	return []group{
		{"Start", "submit, run, backfill, deploy", startCommands()},
		{"See", "runs, workflows, queue, logs, why, costs, open", viewCommands()},
		{"Control", "runs cancel, runs rerun, inputs respond, workspaces pause", controlCommands()},
		{"Schedules", "schedules, schedules create, schedules pause", scheduleCommands()},
		{"Triggers", "triggers, triggers test, triggers pause", triggerCommands()},
		{"Machines", "nodes, worker, join-token, backup save", machineCommands()},
		{"Access", "login, tokens, secrets, audit", accessCommands()},
		{"This program", "", programCommands()},
	}
}

// commands returns the commands of all groups.
func commands() (all []command) {
	for _, g := range groups() {
		all = append(all, g.commands...)
	}
	return all
}

// startCommands returns the commands that start work and deploy code.
func startCommands() []command {
	return []command{
		{name: "submit", args: "MODULE/TARGET [ARGUMENT...]", short: "Start a workflow and wait for it",
			long: submitHelp, min: 1, max: -1, make: func() options { return &submitOptions{} }},
		{name: "workflow.run", args: "MODULE TARGET [ARGUMENT...]", short: "Do the same as submit, with module and target as two arguments",
			long: submitHelp, min: 2, max: -1, make: func() options { return &submitOptions{separateTarget: true} }},
		{name: "run", args: "SCRIPT.py [ARGUMENT...]", short: "Send a single file to all nodes, and run its workflow", long: runHelp, min: 1, max: -1,
			make: func() options { return &runScriptOptions{} }},
		{name: "backfill", args: "MODULE/TARGET [ARGUMENT...]", short: "Run a workflow once for each of many values, some at a time", long: backfillHelp, min: 1, max: -1,
			make: func() options { return &backfillOptions{} }},
		{name: "deploy", args: "[DIR]", short: "Send the code of a project to all nodes", long: deployHelp, max: 1, make: func() options { return &deployOptions{} }},
		{name: "deployments", lists: true, short: "List what is deployed, in which versions, and what still runs with them", run: inWorkspace(listDeployments)},
		{name: "deployments inspect", args: "DEPLOYMENT", short: "Show the versions of a deployment", min: 1, max: 1, run: inWorkspace(inspectDeployment)},
		{name: "deployments remove", args: "DEPLOYMENT", short: "Remove a deployment with all its versions", long: undeployHelp, min: 1, max: 1, run: inWorkspace(removeDeployment)},
		{name: "rollback", args: "DEPLOYMENT", short: "Go back to an older version of a deployment", min: 1, max: 1, long: rollbackHelp, make: func() options { return workspaceCommand{&rollbackOptions{}} }},
		{name: "manifests discover", args: "[MODULE...]", short: "List the workflows of modules on this machine, without asking a node", max: -1,
			make: func() options { return &manifestsDiscoverOptions{} }},
		{name: "manifests register", args: "[MODULE...]", short: "Register the workflows of modules, so that they can be submitted", max: -1,
			make: func() options { return &manifestsRegisterOptions{} }},
		{name: "manifests archive", args: "MODULE", short: "Forget the workflows of a module", min: 1, max: 1,
			run: inWorkspace(archiveManifest)},
		{name: "sdk install", short: "Install the Python package coflux, for editors, scripts, tests and notebooks", long: sdkInstallHelp,
			make: func() options { return &sdkInstallOptions{} }},
		{name: "dev", args: "[--run MODULE/TARGET [ARGUMENT...]]", short: "Start a mesh on this machine, to try things or for one run", max: -1,
			long: devHelp, make: func() options { return &devOptions{} }},
	}
}

// viewCommands returns the commands that show runs and their outcomes.
func viewCommands() []command {
	return []command{
		{name: "runs list", args: "[WORD...]", short: "List runs, newest first: all, or those that words and flags select", long: listHelp, max: -1, make: func() options { return &runsListOptions{} }},
		{name: "runs inspect", args: "RUN[:STEP]", short: "Show a run: its steps and where they ran", min: 1, max: 1,
			long: inspectHelp, make: func() options { return &runsInspectOptions{} }},
		{name: "runs observations", args: "RUN[:STEP]", short: "Show what a durable workflow has observed, and replays when it resumes", min: 1, max: 1, long: observationsHelp,
			run: inWorkspace(listObservations)},
		{name: "runs result", args: "RUN[:STEP[:ATTEMPT]]", short: "Show the result of a run, a step or an attempt", min: 1, max: 1, long: valuesHelp, run: showResult},
		{name: "workflows list", short: "List the workflows, how they went last, and when they run next", run: inWorkspace(listWorkflows)},
		{name: "workflows inspect", args: "MODULE/NAME", short: "Show what a workflow does and takes, its schedules and latest runs", min: 1, max: 1,
			run: inspectWorkflow},
		{name: "open", args: "[RUN|MODULE/NAME]", short: "Open the page of a run or a workflow in the browser", max: 1, long: openHelp,
			run: inWorkspace(openPage)},
		{name: "logs", args: "RUN[:STEP[:ATTEMPT]]", short: "Show what a run logged and printed", min: 1, max: 2, make: func() options { return &logsOptions{} }},
		{name: "why", args: "RUN[:STEP]", short: "Say what a run or a step waits for, and what would free it", min: 1, max: 1, long: whyHelp, run: inWorkspace(explainWait)},
		{name: "costs", args: "[RUN]", short: "Show what uses the machines: processor time and memory, by workflow, person and more", max: 1, long: costsHelp,
			make: func() options { return &costsOptions{} }},
		{name: "queue", lists: true, short: "Show what is queued and running", make: func() options { return workspaceCommand{&queueOptions{}} }},
		{name: "manifests inspect", lists: true, short: "List the registered workflows", make: func() options { return workspaceCommand{&manifestsInspectOptions{}} }},
		{name: "inputs list", short: "List the questions that runs ask people and wait for", make: func() options { return workspaceCommand{&inputsListOptions{}} }},
		{name: "inputs inspect", args: "INPUT", short: "Show a question, and its answer", min: 1, max: 1, run: withClient(inspectInput)},
		{name: "assets inspect", args: "ASSET", short: "List the files of an asset", min: 1, max: 1, make: func() options { return &assetsInspectOptions{} }},
		{name: "assets download", args: "ASSET", short: "Write the files of an asset into a directory", min: 1, max: 1, make: func() options { return &assetsDownloadOptions{} }},
		{name: "blobs get", args: "KEY", short: "Read a blob, to stdout or a file", min: 1, max: 1, make: func() options { return clientCommand{&blobsGetOptions{}} }},
		{name: "blobs put", args: "FILE", short: "Store a file as a blob and print its key; it stays for an hour unless a run refers to it",
			min: 1, max: 1, run: withClient(putBlob)},
	}
}

// controlCommands returns the commands that control running work.
func controlCommands() []command {
	return []command{
		{name: "runs cancel", args: "[RUN|EXECUTION]", short: "Cancel a run, one execution and what it started, or many runs", max: 1, long: cancelHelp, make: func() options { return &runsCancelOptions{} }},
		{name: "runs rerun", args: "[RUN[:STEP]]", short: "Run a workflow or a step once more, or the workflows of many runs", max: 1, long: rerunHelp,
			make: func() options { return &runsRerunOptions{} }},
		{name: "runs repair", args: "RUN[:STEP]", short: "Repeat a step with other arguments, or hand in its result", min: 1, max: 1, long: repairHelp,
			make: func() options { return &runsRepairOptions{} }},
		{name: "fix", args: "[RUN[:STEP]]", short: "Debug a failed step on this machine, and let its run go on with the change", max: 1, long: fixHelp,
			make: func() options { return &fixOptions{} }},
		{name: "inputs respond", args: "INPUT ANSWER", short: "Answer a question", min: 2, max: 2, long: respondHelp, run: respondToInput},
		{name: "inputs dismiss", args: "INPUT", short: "Decline to answer a question", min: 1, max: 1, run: dismissInput},
		{name: "workspaces list", short: "List the workspaces", run: withClient(listWorkspaces)},
		{name: "workspaces inspect", args: "WORKSPACE", short: "Show a workspace", min: 1, max: 1, run: withClient(inspectWorkspace)},
		{name: "workspaces create", args: "NAME", short: "Create a workspace", min: 1, max: 1,
			make: func() options { return clientCommand{&workspacesCreateOptions{}} }},
		{name: "workspaces update", short: "Rename the workspace, or change what it is based on",
			make: func() options { return &workspacesUpdateOptions{} }},
		{name: "workspaces pause", short: "Start nothing new in the workspace; running work goes on",
			run: changeWorkspace("Paused", (*client.Client).PauseWorkspace)},
		{name: "workspaces resume", short: "End a pause", run: changeWorkspace("Resumed", (*client.Client).ResumeWorkspace)},
		{name: "workspaces archive", short: "End the workspace for good: running work is abandoned, waiting work is cancelled",
			run: changeWorkspace("Archived", (*client.Client).ArchiveWorkspace)},
		{name: "concurrency list", short: "List how many executions may run at once, by the names that they need", run: inWorkspace(listLimits)},
		{name: "concurrency set", args: "NAME LIMIT", short: "Set how many executions that need a name may run at once", long: concurrencySetHelp, min: 2, max: 2,
			run: setLimit},
		{name: "concurrency clear", args: "NAME", short: "Remove a limit that was set, so that the one in the code counts again", min: 1, max: 1, run: inWorkspace(clearLimit)},
		{name: "alerts list", short: "List who is told when something goes wrong", make: func() options { return workspaceCommand{&alertsListOptions{}} }},
		{name: "alerts inspect", args: "NAME", short: "Show an alert, and what became of its last notice", min: 1, max: 1, make: func() options { return workspaceCommand{&alertsInspectOptions{}} }},
		{name: "alerts create", args: "NAME", short: "Tell people when something goes wrong", long: alertsHelp, min: 1, max: 1, make: func() options { return &alertsCreateOptions{} }},
		{name: "alerts test", args: "NAME", short: "Send a notice that says that it is a test", min: 1, max: 1, make: func() options { return &alertsTestOptions{} }},
		{name: "alerts delete", args: "NAME", short: "Delete an alert, so that it tells nobody any more", min: 1, max: 1, make: func() options { return &alertsDeleteOptions{} }},
	}
}

// scheduleCommands returns the commands that start workflows repeatedly.
func scheduleCommands() []command {
	return []command{
		{name: "schedules list", short: "List the schedules, with their next runs", run: inWorkspace(listSchedules)},
		{name: "schedules create", args: "NAME MODULE/TARGET [ARGUMENT...]", short: "Start a workflow again and again, at fixed times", long: schedulesHelp,
			min: 2, max: -1, make: func() options { return &schedulesPutOptions{create: true} }},
		{name: "schedules update", args: "NAME [ARGUMENT...]", short: "Change what a schedule starts, and when", long: schedulesHelp, min: 1, max: -1,
			make: func() options { return &schedulesPutOptions{} }},
		{name: "schedules inspect", args: "NAME", short: "Show a schedule, and what became of its latest due times", min: 1, max: 1,
			run: inWorkspace(inspectSchedule)},
		{name: "schedules import", args: "crontab FILE...", short: "Turn the lines of a crontab into schedules", long: importHelp, min: 2, max: -1,
			make: func() options { return &importOptions{} }},
		{name: "schedules next", args: "NAME [N]", short: "List the next due times of a schedule", min: 1, max: 2, run: listDueTimes},
		{name: "schedules run", args: "NAME", short: "Start a run of a schedule at once, or the failed ones of a backfill", min: 1, max: 1,
			run: inWorkspace(runSchedule)},
		{name: "schedules pause", args: "NAME", short: "Pause a schedule; due times that come meanwhile are skipped", min: 1, max: 1,
			run: changeSchedule("Paused", (*client.Client).PauseSchedule)},
		{name: "schedules resume", args: "NAME", short: "End the pause of a schedule", min: 1, max: 1,
			run: changeSchedule("Resumed", (*client.Client).ResumeSchedule)},
		{name: "schedules delete", args: "NAME", short: "Remove a schedule; its runs go on", min: 1, max: 1,
			run: changeSchedule("Deleted", (*client.Client).DeleteSchedule)},
		{name: "calendars list", short: "List the calendars, which say on which days schedules run", run: listCalendars},
		{name: "calendars set", args: "CALENDAR", short: "Make or change a calendar: its country, weekend, free days and working days", long: calendarsHelp, min: 1, max: 1,
			make: func() options { return &calendarsSetOptions{} }},
		{name: "calendars import", args: "CALENDAR FILE", short: "Add the days of an .ics file to a calendar", long: calendarImportHelp, min: 2, max: 2,
			make: func() options { return &calendarsImportOptions{} }},
		{name: "calendars inspect", args: "CALENDAR [YEAR]", short: "Show a calendar with its holidays of a year, or of the next twelve months", min: 1, max: 2,
			run: inspectCalendar},
		{name: "calendars countries", args: "[CODE]", short: "List the countries and markets whose holidays are known, or the regions of one", max: 1,
			run: listCountries},
		{name: "calendars delete", args: "CALENDAR", short: "Remove a calendar that no schedule names", min: 1, max: 1, run: withClient(deleteCalendar)},
		{name: "webhooks list", short: "List the addresses at which requests start workflows", run: inWorkspace(listWebhooks)},
		{name: "webhooks inspect", args: "NAME", short: "Show a webhook, and what came of its latest calls", min: 1, max: 1, run: inWorkspace(inspectWebhook)},
		{name: "webhooks add", args: "NAME MODULE/TARGET", short: "Give a workflow an address at which a request starts it", long: webhooksHelp, min: 2, max: 2,
			make: func() options { return &webhooksPutOptions{add: true} }},
		{name: "webhooks update", args: "NAME [MODULE/TARGET]", short: "Change a webhook; its address and secret stay", min: 1, max: 2, make: func() options { return &webhooksPutOptions{} }},
		{name: "webhooks renew", args: "NAME", short: "Give a webhook a new secret; the old one ends at once", min: 1, max: 1, make: func() options { return &webhooksRenewOptions{} }},
		{name: "webhooks pause", args: "NAME", short: "Pause a webhook, so that it refuses requests", min: 1, max: 1, run: webhookChange("pause", "Paused")},
		{name: "webhooks resume", args: "NAME", short: "End the pause of a webhook", min: 1, max: 1, run: webhookChange("resume", "Resumed")},
		{name: "webhooks remove", args: "NAME", short: "Remove a webhook; its runs go on", min: 1, max: 1, run: webhookChange("remove", "Removed")},
	}
}

// machineCommands returns the commands that manage nodes and their data.
func machineCommands() []command {
	return []command{
		{name: "nodes", lists: true, short: "List the nodes of the mesh, and how many losses it survives", make: func() options { return clientCommand{&nodesOptions{}} }},
		{name: "nodes inspect", args: "NODE", short: "Show a node: its state, what it has, and what it serves", min: 1, max: 1, make: func() options { return clientCommand{&nodesInspectOptions{}} }},
		{name: "nodes drain", args: "NODE", short: "Keep new work away from a node, for example before maintenance", long: nodesDrainHelp, min: 1, max: 1,
			make: func() options { return clientCommand{&nodesDrainOptions{}} }},
		{name: "nodes back", args: "NODE", short: "Let a drained node take work again", min: 1, max: 1, run: withClient(undrainNode)},
		{name: "nodes remove", args: "NODE", short: "Take a node out of the mesh for good, dead or alive", long: nodesRemoveHelp, min: 1, max: 1,
			make: func() options { return clientCommand{&nodesRemoveOptions{}} }},
		{name: "nodes lost", args: "NODE", short: "Say that the machine of a node is off, so that nothing waits for it", long: nodesLostHelp,
			min: 1, max: 1, run: withClient(declareNodeLost)},
		{name: "nodes lease", args: "DURATION", short: "Change how long work may be out of contact before it is given up", long: nodesLeaseHelp,
			min: 1, max: 1, run: setLease},
		{name: "join-token", short: "Make a token with which machines can join the mesh", long: joinTokenHelp, make: func() options { return &joinTokenOptions{} }},
		{name: "rotate-secret", short: "Give the mesh a new secret, to lock out a machine that had the old one", long: rotateSecretHelp, run: withClient(rotateSecret)},
		{name: "worker", args: "MODULE...", short: "Run tasks and workflows, attached to a node", max: -1, long: workerHelp,
			make: func() options { return &workerOptions{} }},
		{name: "agent.run", args: "MODULE...", short: "Do the same as worker; --watch is called --reload here", max: -1, long: workerHelp,
			make: func() options { return &workerOptions{user: true} }},
		{name: "sessions list", short: "List the agents that serve the workspace", make: func() options { return workspaceCommand{&sessionsListOptions{}} }},
		{name: "history", lists: true, short: "Show how many finished runs are archived, and how long they are kept", run: withClient(showHistory)},
		{name: "history set", short: "Change when finished runs are archived, and how long they are kept",
			make: func() options { return &historySetOptions{} }},
		{name: "backup save", args: "FILE", short: "Save the whole mesh while it runs, to a file or (-) stdout", long: backupSaveHelp, min: 1, max: 1,
			make: func() options { return &backupSaveOptions{} }},
		{name: "backup inspect", args: "FILE", short: "Check a backup and show what is in it, without asking a node", min: 1, max: 1,
			run: inspectBackup},
		{name: "backup restore", args: "FILE [BASE...]", short: "Make the first node of a new mesh from a backup", long: backupRestoreHelp, min: 1, max: -1,
			make: func() options { return &backupRestoreOptions{} }},
		{name: "resume", short: "Let work start again in a mesh that was recovered or restored", long: resumeHelp,
			run: withClient(resumeMesh)},
		{name: "bench", short: "Measure a mesh with fixed workloads", long: benchHelp, make: func() options { return &benchOptions{} }},
		{name: "node", args: "[FLAGS OF COFLUX-NODE]", short: "Run a node, as coflux-node does", hidden: true, rawArgs: true, run: runNode},
		{name: "pools", args: "", short: "Say why a mesh needs no pools", max: -1, rawArgs: true, hidden: true, run: explainPools},
	}
}

// accessCommands returns the commands for access control.
func accessCommands() []command {
	return []command{
		{name: "login", args: "URL", short: "Save a token for a mesh, so that the other commands use it", long: loginHelp, max: -1, run: login},
		{name: "logout", args: "[HOST:PORT]", short: "Forget a saved token", max: 1, run: logout},
		{name: "contexts", lists: true, args: "[HOST:PORT]", short: "List the logins, or switch to one", max: 1, run: listOrSwitchContexts},
		{name: "tokens list", short: "List the tokens by which people and programs have access", run: withClient(listTokens)},
		{name: "tokens inspect", args: "TOKEN-ID", short: "Show what a token allows", min: 1, max: 1, run: withClient(inspectToken)},
		{name: "tokens create", short: "Create a token, and show it once", long: tokensHelp, make: func() options { return clientCommand{&tokensCreateOptions{}} }},
		{name: "tokens revoke", args: "TOKEN-ID", short: "End the access that a token gives", min: 1, max: 1, run: revokeToken},
		{name: "links create", args: "MODULE/TARGET", short: "Create a link with which people start one workflow, until a date", long: linksHelp, min: 1, max: 1, make: func() options { return &linksCreateOptions{} }},
		{name: "issuers list", short: "List the OpenID providers whose users have access", run: withClient(listIssuers)},
		{name: "issuers add", args: "URL", short: "Give the users of an OpenID provider access", long: issuersHelp, min: 1, max: 1, make: func() options { return clientCommand{&issuersAddOptions{}} }},
		{name: "issuers remove", args: "URL", short: "End the access of all users of a provider", min: 1, max: 1, run: withClient(removeIssuer)},
		{name: "secrets list", short: "List the names of the workspace's secrets", run: inWorkspace(listSecrets)},
		{name: "secrets set", args: "NAME", short: "Set a secret, read from stdin, a file or the terminal", long: secretsSetHelp, min: 1, max: 2, make: func() options { return &secretsSetOptions{} }},
		{name: "secrets delete", args: "NAME", short: "Forget a secret", min: 1, max: 1, run: inWorkspace(deleteSecret)},
		{name: "audit", lists: true, short: "Show who did what, from where, through which node", long: auditHelp, make: func() options { return clientCommand{&auditOptions{}} }},
	}
}

// programCommands returns the commands that concern the CLI itself.
func programCommands() []command {
	return []command{
		{name: "completion", offline: true, args: "bash|zsh|fish", short: "Print what makes a shell complete commands, runs, workflows and more", min: 1, max: 1,
			long: completionHelp, run: printCompletionScript},
		{name: "__complete", hidden: true, rawArgs: true, run: printCompletions},
		{name: "help", offline: true, args: "[COMMAND]", short: "Explain a command", max: 2, run: showHelp},
		{name: "version", offline: true, short: "Print the version", run: printVersion},
	}
}

// findCommand returns the command named by words. A second word that is not part of the name is
// prepended to rest.
func findCommand(words []string, rest *[]string) *command {
	if cmd := commandNamed(strings.Join(words, " ")); cmd != nil || len(words) < 2 {
		return cmd
	}
	if cmd := listCommandFor(words[0]); cmd != nil && words[1] == "list" {
		return cmd
	}
	cmd := commandNamed(words[0])
	if cmd != nil {
		*rest = append([]string{words[1]}, *rest...)
	}
	return cmd
}

func commandNamed(name string) *command {
	table := commands()
	i := slices.IndexFunc(table, func(c command) bool { return c.name == name })
	if i < 0 {
		return nil
	}
	return &table[i]
}

// listCommandFor returns the list command that a bare noun stands for, or nil.
func listCommandFor(noun string) *command {
	for _, name := range []string{noun, noun + " list", noun + " inspect"} {
		if cmd := commandNamed(name); cmd != nil && (cmd.lists || strings.HasSuffix(name, " list")) {
			return cmd
		}
	}
	return nil
}

// isGroup reports whether word has subcommands.
func isGroup(word string) bool {
	return slices.ContainsFunc(commands(), func(c command) bool { return strings.HasPrefix(c.name, word+" ") || c.lists && c.name == word })
}

func (c *command) checkArgs(n int) error {
	switch words := strings.Fields(c.args); {
	case n < c.min:
		return &usageError{c, words[n] + " is missing"}
	case c.max == 0 && n > 0:
		return &usageError{c, fmt.Sprintf("'coflux %s' takes no arguments", c.name)}
	case c.max > 0 && n > c.max:
		return &usageError{c, fmt.Sprintf("'coflux %s' takes %s, not %d", c.name, human.Count(c.max, "argument"), n)}
	}
	return nil
}
