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
	name         string // space-separated words
	args         string // arguments, as shown in the usage
	short        string // one-line description
	long         string // long description, or empty
	min, max     int    // number of arguments; max < 0 = any
	hidden       bool
	rawArgs      bool // the command parses its own flags and arguments
	hasListAlias bool // 'NOUN list' is an alias
	offline      bool // contacts no mesh, so errors in the configuration file are ignored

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
		{"Start", "init, dev, deploy, submit, backfill", startCommands()},
		{"View", "runs, workflows, queue, logs, why, costs, open", viewCommands()},
		{"Control", "fix, runs cancel, runs rerun, inputs respond, workspaces pause", controlCommands()},
		{"Schedules", "schedules, schedules set, schedules pause", scheduleCommands()},
		{"Triggers", "triggers, triggers test, triggers pause", triggerCommands()},
		{"Machines", "doctor, nodes, worker, pools, join-token, backup save", nodeAdminCommands()},
		{"Access", "login, tokens, secrets, audit", accessCommands()},
		{"Other", "", miscCommands()},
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
		{name: "init", offline: true, args: "[DIR]", short: "Create a project, or add the edition to an existing one", long: initHelp, max: 1, make: func() options { return &initOptions{} }},
		{name: "submit", args: "MODULE/TARGET [ARGUMENT...]", short: "Start a workflow and wait for it",
			long: submitHelp, min: 1, max: -1, make: func() options { return &submitOptions{} }},
		{name: "workflow.run", args: "MODULE TARGET [ARGUMENT...]", short: "Same as submit, with module and target as separate arguments",
			long: submitHelp, min: 2, max: -1, make: func() options { return &submitOptions{separateTarget: true} }},
		{name: "run", args: "SCRIPT.py [ARGUMENT...]", short: "Send a single file to all nodes, and run its workflow", long: runHelp, min: 1, max: -1,
			make: func() options { return &runScriptOptions{} }},
		{name: "backfill", args: "MODULE/TARGET [ARGUMENT...]", short: "Run a workflow once for each of many values, with limited concurrency", long: backfillHelp, min: 1, max: -1,
			make: func() options { return &backfillOptions{} }},
		{name: "deploy", args: "[DIR]", short: "Deploy a project's code to all nodes", long: deployHelp, max: 1, make: func() options { return &deployOptions{} }},
		{name: "deployments", hasListAlias: true, short: "List deployments, their versions, and the executions that still use them", run: inWorkspace(listDeployments)},
		{name: "deployments inspect", args: "DEPLOYMENT", short: "Show the versions of a deployment", min: 1, max: 1, run: inWorkspace(inspectDeployment)},
		{name: "deployments remove", args: "DEPLOYMENT", short: "Remove a deployment with all its versions", long: undeployHelp, min: 1, max: 1, run: inWorkspace(removeDeployment)},
		{name: "rollback", args: "DEPLOYMENT", short: "Roll back to an older version of a deployment", min: 1, max: 1, long: rollbackHelp, make: func() options { return workspaceCommand{&rollbackOptions{}} }},
		{name: "env list", short: "List the environment variables of the workspace", run: inWorkspace(listEnv)},
		{name: "env get", args: "NAME", short: "Print the value of an environment variable", min: 1, max: 1, run: inWorkspace(getEnv)},
		{name: "env set", args: "NAME VALUE", short: "Set environment variables for new runs", long: envSetHelp, min: 1, max: -1, run: runFunc(setEnv)},
		{name: "env import", args: "FILE", short: "Set variables and secrets from a .env file", long: envImportHelp, min: 1, max: 1, make: func() options { return &envImportOptions{} }},
		{name: "env delete", args: "NAME...", short: "Delete environment variables", min: 1, max: -1, run: runFunc(deleteEnv)},
		{name: "manifests discover", args: "[MODULE...]", short: "List the workflows of modules on this machine, without contacting a node", max: -1,
			make: func() options { return &manifestsDiscoverOptions{} }},
		{name: "manifests register", args: "[MODULE...]", short: "Register the workflows of modules, so that they can be submitted", max: -1,
			make: func() options { return &manifestsRegisterOptions{} }},
		{name: "manifests archive", args: "MODULE", short: "Unregister the workflows of a module", min: 1, max: 1,
			run: inWorkspace(archiveManifest)},
		{name: "sdk install", short: "Install the coflux Python package, for editors, scripts, tests and notebooks", long: sdkInstallHelp,
			make: func() options { return &sdkInstallOptions{} }},
		{name: "dev", args: "[--run MODULE/TARGET [ARGUMENT...]]", short: "Start a mesh on this machine, for development or a single run", max: -1,
			long: devHelp, make: func() options { return &devOptions{} }},
	}
}

// viewCommands returns the commands that show runs and their outcomes.
func viewCommands() []command {
	return []command{
		{name: "runs list", args: "[WORD...]", short: "List runs, newest first, optionally filtered by search words and flags", long: listHelp, max: -1, make: func() options { return &runsListOptions{} }},
		{name: "runs inspect", args: "RUN[:STEP]", short: "Show a run: its steps and where they ran", min: 1, max: 1,
			long: inspectHelp, make: func() options { return &runsInspectOptions{} }},
		{name: "runs observations", args: "RUN[:STEP]", short: "Show the observations that a durable workflow has recorded and replays when it resumes", min: 1, max: 1, long: observationsHelp,
			run: inWorkspace(listObservations)},
		{name: "runs result", args: "RUN[:STEP[:ATTEMPT]]", short: "Show the result of a run, a step or an attempt", min: 1, max: 1, long: valuesHelp, make: func() options { return &runsResultOptions{} }},
		{name: "workflows list", short: "List the workflows, their latest outcomes, and when they run next", run: inWorkspace(listWorkflows)},
		{name: "workflows inspect", args: "MODULE/NAME", short: "Show a workflow's description, parameters, schedules and latest runs", min: 1, max: 1,
			run: inspectWorkflow},
		{name: "open", args: "[RUN|MODULE/NAME]", short: "Open a run or a workflow in the web UI", max: 1, long: openHelp,
			run: inWorkspace(openWebUI)},
		{name: "logs", args: "RUN[:STEP[:ATTEMPT]]", short: "Show the logs and output of a run", min: 1, max: 2, make: func() options { return &logsOptions{} }},
		{name: "why", args: "RUN[:STEP]", short: "Explain what a run or a step is waiting for, and what would unblock it", min: 1, max: 1, long: whyHelp, run: inWorkspace(explainWait)},
		{name: "costs", args: "[RUN]", short: "Show resource usage (CPU time and memory) by workflow, user and more", max: 1, long: costsHelp,
			make: func() options { return &costsOptions{} }},
		{name: "costs forget", args: "MODULE/TASK", short: "Discard the memory estimate of a task or workflow", min: 1, max: 1, long: costsForgetHelp, run: inWorkspace(resetMemoryEstimate)},
		{name: "queue", hasListAlias: true, short: "Show what is queued and running", make: func() options { return workspaceCommand{&queueOptions{}} }},
		{name: "failures", hasListAlias: true, short: "List the failed runs that nobody has dealt with, by workflow and error", long: failuresHelp, make: func() options { return workspaceCommand{&failuresOptions{}} }},
		{name: "failures retry", args: "[GROUP|RUN...]", short: "Retry failed runs, however many", long: failuresRetryHelp, max: -1, make: func() options { return &changeFailuresOptions{action: "retry", pastTense: "retried"} }},
		{name: "failures dismiss", args: "[GROUP|RUN...|STEP...]", short: "Stop listing failed runs, without retrying them", long: failuresDismissHelp, max: -1, make: func() options { return &changeFailuresOptions{action: "dismiss", pastTense: "dismissed"} }},
		{name: "manifests inspect", hasListAlias: true, short: "List the registered workflows", make: func() options { return workspaceCommand{&manifestsInspectOptions{}} }},
		{name: "inputs list", short: "List the questions that runs are waiting on", make: func() options { return workspaceCommand{&inputsListOptions{}} }},
		{name: "inputs inspect", args: "INPUT", short: "Show a question and its answer", min: 1, max: 1, run: withClient(inspectInput)},
		{name: "events list", args: "[KEY]", short: "List unconsumed events, and the keys that runs are waiting for", max: 1, make: func() options { return workspaceCommand{&eventsListOptions{}} }},
		{name: "assets inspect", args: "ASSET", short: "List the files of an asset", min: 1, max: 1, make: func() options { return &assetsInspectOptions{} }},
		{name: "assets download", args: "ASSET", short: "Download the files of an asset into a directory", min: 1, max: 1, make: func() options { return &assetsDownloadOptions{} }},
		{name: "blobs get", args: "KEY", short: "Write a blob to stdout or a file", min: 1, max: 1, make: func() options { return clientCommand{&blobsGetOptions{}} }},
		{name: "blobs put", args: "FILE", short: "Store a file as a blob and print its key; it expires after an hour unless a run refers to it",
			min: 1, max: 1, run: withClient(putBlob)},
	}
}

// controlCommands returns the commands that control running work.
func controlCommands() []command {
	return []command{
		{name: "runs cancel", args: "[RUN|EXECUTION]", short: "Cancel a run, an execution and its descendants, or many runs", max: 1, long: cancelHelp, make: func() options { return &runsCancelOptions{} }},
		{name: "runs rerun", args: "[RUN[:STEP]]", short: "Rerun a workflow or a step, or the workflows of many runs", max: 1, long: rerunHelp,
			make: func() options { return &runsRerunOptions{} }},
		{name: "runs check", args: "[RUN...]", short: "Replay durable runs with the current code, and show how they would differ", max: -1, long: checkHelp,
			make: func() options { return &runsCheckOptions{} }},
		{name: "runs move", args: "[RUN...]", short: "Move durable or queued runs to the current code", max: -1, long: moveHelp,
			make: func() options { return &runsMoveOptions{} }},
		{name: "runs delete", args: "[RUN...]", short: "Delete finished runs with their values and logs", max: -1, long: runsDeleteHelp,
			make: func() options { return &runsDeleteOptions{} }},
		{name: "runs repair", args: "RUN[:STEP]", short: "Rerun a step with different arguments, or provide its result", min: 1, max: 1, long: repairHelp,
			make: func() options { return &runsRepairOptions{} }},
		{name: "fix", args: "[RUN[:STEP]]", short: "Debug a failed step on this machine, and continue its run with the change", max: 1, long: fixHelp,
			make: func() options { return &fixOptions{} }},
		{name: "inputs respond", args: "INPUT ANSWER", short: "Answer a question", min: 2, max: 2, long: respondHelp, run: respondToInput},
		{name: "inputs dismiss", args: "INPUT", short: "Decline to answer a question", min: 1, max: 1, run: dismissInput},
		{name: "events send", args: "KEY [VALUE]", short: "Send an event to a run that is waiting for it or will wait for it", min: 1, max: 2, long: eventsSendHelp,
			make: func() options { return &eventsSendOptions{} }},
		{name: "events delete", args: "[EVENT...]", short: "Remove unconsumed events", max: -1, make: func() options { return &eventsDeleteOptions{} }},
		{name: "workspaces list", short: "List the workspaces", run: withClient(listWorkspaces)},
		{name: "workspaces inspect", args: "WORKSPACE", short: "Show a workspace", min: 1, max: 1, run: withClient(inspectWorkspace)},
		{name: "workspaces create", args: "NAME", short: "Create a workspace", min: 1, max: 1,
			make: func() options { return clientCommand{&workspacesCreateOptions{}} }},
		{name: "workspaces update", short: "Rename the workspace, or change its base",
			make: func() options { return &workspacesUpdateOptions{} }},
		{name: "workspaces pause", short: "Pause the workspace: no new work starts, but running work continues",
			run: changeWorkspace("Paused", (*client.Client).PauseWorkspace)},
		{name: "workspaces resume", short: "Resume a paused workspace", run: changeWorkspace("Resumed", (*client.Client).ResumeWorkspace)},
		{name: "workspaces archive", short: "Archive the workspace permanently: running work is abandoned, queued work is cancelled",
			long: "Its schedules, deployments, secrets, states and once= keys are deleted, without confirmation.",
			run:  changeWorkspace("Archived", (*client.Client).ArchiveWorkspace)},
		{name: "concurrency list", short: "List the named concurrency limits", run: inWorkspace(listLimits)},
		{name: "concurrency set", args: "NAME LIMIT", short: "Set how many executions that use a named limit may run concurrently", long: concurrencySetHelp, min: 2, max: 2,
			run: setLimit},
		{name: "concurrency clear", args: "NAME", short: "Remove a limit override, so that the limit in the code applies again", min: 1, max: 1, run: inWorkspace(clearLimit)},
		{name: "state list", short: "List the state that workflows keep between runs", run: inWorkspace(listStates)},
		{name: "state get", args: "NAME", short: "Print the value of a state variable", long: stateGetHelp, min: 1, max: 1, run: inWorkspace(getState)},
		{name: "state history", args: "NAME", short: "Show the change history of a state variable", min: 1, max: 1, run: inWorkspace(showStateHistory)},
		{name: "state set", args: "NAME VALUE", short: "Set the value of a state variable", long: stateSetHelp, min: 2, max: 2, make: func() options { return workspaceCommand{&stateSetOptions{}} }},
		{name: "state delete", args: "NAME", short: "Delete the value of a state variable, resetting it to its default", min: 1, max: 1, run: inWorkspace(deleteState)},
		{name: "once list", args: "[PREFIX]", short: "List the keys of effects that must not repeat", long: onceListHelp, max: 1, make: func() options { return workspaceCommand{&onceListOptions{}} }},
		{name: "once inspect", args: "KEY", short: "Show the status, the step and the result of a key", min: 1, max: 1, run: inWorkspace(inspectOnceKey)},
		{name: "once forget", args: "[KEY]", short: "Forget keys, so that the next calls with them run", long: onceForgetHelp, max: 1, make: func() options { return &onceForgetOptions{} }},
		{name: "once record", args: "[KEY]", short: "Set keys as succeeded or closed, so that their calls do not run", long: onceRecordHelp, max: 1, make: func() options { return &onceRecordOptions{} }},
		{name: "once lifetime", args: "[DURATION]", short: "Show or set how long the workspace keeps its keys", long: onceLifetimeHelp, max: 1, make: func() options { return workspaceCommand{&onceLifetimeOptions{}} }},
		{name: "once missing", short: "Show which keys a restore or recovery may have lost, and what to do", long: onceMissingHelp, run: withClient(showMissingOnceKeys)},
		{name: "once release", args: "[KEY...]", short: "Let calls run that are held after a restore or recovery", long: onceReleaseHelp, max: -1, make: func() options { return &onceReleaseOptions{} }},
		{name: "alerts list", short: "List the alerts that are sent when something goes wrong", make: func() options { return workspaceCommand{&alertsListOptions{}} }},
		{name: "alerts inspect", args: "NAME", short: "Show an alert and the outcome of its last notification", min: 1, max: 1, make: func() options { return workspaceCommand{&alertsInspectOptions{}} }},
		{name: "alerts create", args: "NAME", short: "Send notifications when something goes wrong", long: alertsHelp, min: 1, max: 1, make: func() options { return &alertsCreateOptions{} }},
		{name: "alerts test", args: "NAME", short: "Send a notification that is marked as a test", min: 1, max: 1, make: func() options { return &alertsTestOptions{} }},
		{name: "alerts mute", args: "NAME DURATION", short: "Drop the events of an alert for a time, such as 2h or 3d", min: 2, max: 2, make: func() options { return &alertsMuteOptions{} }},
		{name: "alerts unmute", args: "NAME", short: "Let a muted alert send notifications again", min: 1, max: 1, make: func() options { return &alertsMuteOptions{} }},
		{name: "alerts delete", args: "NAME", short: "Delete an alert and stop its notifications", min: 1, max: 1, make: func() options { return &alertsDeleteOptions{} }},
	}
}

// scheduleCommands returns the commands for schedules, calendars and webhooks.
func scheduleCommands() []command {
	return []command{
		{name: "schedules list", short: "List the schedules, with their next runs", run: inWorkspace(listSchedules)},
		{name: "schedules create", args: "NAME MODULE/TARGET [ARGUMENT...]", short: "Start a workflow repeatedly, at fixed times", long: schedulesHelp,
			min: 2, max: -1, make: func() options { return &schedulesPutOptions{create: true} }},
		{name: "schedules set", args: "NAME MODULE/TARGET [ARGUMENT...]", short: "Create a schedule or replace its settings; safe to repeat", long: schedulesSetHelp,
			min: 2, max: -1, make: func() options { return &schedulesPutOptions{create: true, replace: true} }},
		{name: "schedules update", args: "NAME [ARGUMENT...]", short: "Change a schedule's workflow, arguments or timing", long: schedulesHelp, min: 1, max: -1,
			make: func() options { return &schedulesPutOptions{} }},
		{name: "schedules inspect", args: "NAME", short: "Show the runs and missing times of a schedule, or the values of a backfill", min: 1, max: 1,
			run: inWorkspace(inspectSchedule)},
		{name: "schedules import", args: "crontab FILE...", short: "Import crontab entries as schedules", long: importHelp, min: 2, max: -1,
			make: func() options { return &importOptions{} }},
		{name: "schedules next", args: "NAME [N]", short: "List the next scheduled times of a schedule", min: 1, max: 2, run: listScheduledTimes},
		{name: "schedules run", args: "NAME", short: "Start a run of a schedule immediately, or rerun the failed runs of a backfill", min: 1, max: 1,
			run: inWorkspace(runSchedule)},
		{name: "schedules backfill", args: "NAME", short: "Run a schedule for its past times", long: scheduleBackfillHelp, min: 1, max: 1,
			make: func() options { return &scheduleBackfillOptions{} }},
		{name: "schedules pause", args: "NAME", short: "Pause a schedule; scheduled times are skipped while it is paused", min: 1, max: 1,
			run: changeSchedule("Paused", (*client.Client).PauseSchedule)},
		{name: "schedules resume", args: "NAME", short: "Resume a paused schedule", min: 1, max: 1,
			run: changeSchedule("Resumed", (*client.Client).ResumeSchedule)},
		{name: "schedules delete", args: "NAME", short: "Remove a schedule; its runs continue", min: 1, max: 1,
			run: changeSchedule("Deleted", (*client.Client).DeleteSchedule)},
		{name: "calendars list", short: "List the calendars, which define the days on which schedules run", run: listCalendars},
		{name: "calendars set", args: "CALENDAR", short: "Create or update a calendar: its country, weekend, non-working days and working days", long: calendarsHelp, min: 1, max: 1,
			make: func() options { return &calendarsSetOptions{} }},
		{name: "calendars import", args: "CALENDAR FILE", short: "Add the days of an .ics file to a calendar", long: calendarImportHelp, min: 2, max: 2,
			make: func() options { return &calendarsImportOptions{} }},
		{name: "calendars inspect", args: "CALENDAR [YEAR]", short: "Show a calendar with its holidays for a year, or for the next twelve months", min: 1, max: 2,
			run: inspectCalendar},
		{name: "calendars countries", args: "[CODE]", short: "List the countries and markets with built-in holidays, or the regions of a country", max: 1,
			run: listCountries},
		{name: "calendars delete", args: "CALENDAR", short: "Remove a calendar that no schedule uses", min: 1, max: 1, run: withClient(deleteCalendar)},
		{name: "webhooks list", short: "List the webhooks, which are URLs that start workflows", run: inWorkspace(listWebhooks)},
		{name: "webhooks inspect", args: "NAME", short: "Show a webhook and the outcomes of its latest calls", min: 1, max: 1, run: inWorkspace(inspectWebhook)},
		{name: "webhooks add", args: "NAME [MODULE/TARGET]", short: "Create a webhook: a URL that starts a workflow or sends an event", long: webhooksHelp, min: 1, max: 2,
			make: func() options { return &webhooksPutOptions{add: true} }},
		{name: "webhooks update", args: "NAME [MODULE/TARGET]", short: "Change a webhook, keeping its URL and secret", min: 1, max: 2, make: func() options { return &webhooksPutOptions{} }},
		{name: "webhooks renew", args: "NAME", short: "Rotate a webhook's secret; the old one stops working immediately", min: 1, max: 1, make: func() options { return &webhooksRenewOptions{} }},
		{name: "webhooks pause", args: "NAME", short: "Pause a webhook, so that it refuses requests", min: 1, max: 1, run: webhookChange("pause", "Paused")},
		{name: "webhooks resume", args: "NAME", short: "Resume a paused webhook", min: 1, max: 1, run: webhookChange("resume", "Resumed")},
		{name: "webhooks remove", args: "NAME", short: "Remove a webhook; its runs continue", min: 1, max: 1, run: webhookChange("remove", "Removed")},
	}
}

// nodeAdminCommands returns the commands that manage nodes and their data.
func nodeAdminCommands() []command {
	return []command{
		{name: "doctor", short: "Check the health of the mesh, and suggest remedies", long: doctorHelp, make: func() options { return clientCommand{&doctorOptions{}} }},
		{name: "nodes", hasListAlias: true, short: "List the nodes and workers of the mesh, and how many failures it tolerates", make: func() options { return clientCommand{&nodesOptions{}} }},
		{name: "nodes inspect", args: "NODE", short: "Show a node: its state, its resources, and what it serves", min: 1, max: 1, make: func() options { return clientCommand{&nodesInspectOptions{}} }},
		{name: "nodes drain", args: "NODE", short: "Stop assigning new work to a node, for example before maintenance", long: nodesDrainHelp, min: 1, max: 1,
			make: func() options { return clientCommand{&nodesDrainOptions{}} }},
		{name: "nodes back", args: "NODE", short: "Let a drained node accept work again", min: 1, max: 1, run: withClient(undrainNode)},
		{name: "nodes remove", args: "NODE", short: "Permanently remove a node from the mesh, whether it is up or down", long: nodesRemoveHelp, min: 1, max: 1,
			make: func() options { return clientCommand{&nodesRemoveOptions{}} }},
		{name: "nodes lost", args: "NODE", short: "Declare that a node's machine is off, so that nothing waits for it", long: nodesLostHelp,
			min: 1, max: 1, run: withClient(declareNodeLost)},
		{name: "nodes lease", args: "DURATION", short: "Change how long an execution may run without contact with the leader", long: nodesLeaseHelp,
			min: 1, max: 1, run: setLease},
		{name: "join-token", short: "Create a token that lets machines join the mesh", long: joinTokenHelp, make: func() options { return &joinTokenOptions{} }},
		{name: "rotate-secret", short: "Rotate the mesh secret, to lock out a machine that had the old one", long: rotateSecretHelp, run: withClient(rotateSecret)},
		{name: "worker", args: "[MODULE...]", short: "Run tasks and workflows, attached to a node", max: -1, long: workerHelp,
			make: func() options { return &workerOptions{} }},
		{name: "agent.run", args: "MODULE...", short: "Same as worker, but with --reload instead of --watch", max: -1, long: workerHelp,
			make: func() options { return &workerOptions{agentRun: true} }},
		{name: "pools", hasListAlias: true, short: "List the pools that launch workers on demand, with their hours", long: poolsHelp, run: inWorkspace(listPools)},
		{name: "pools check", args: "FILE", short: "Start one real worker of a pool, and report each stage", long: poolsCheckHelp, min: 1, max: 1, make: func() options { return &poolsCheckOptions{} }},
		{name: "pools run", args: "FILE", short: "Launch the workers of a pool while work is waiting for them", long: poolsRunHelp, min: 1, max: 1, make: func() options { return &poolsRunOptions{} }},
		{name: "pools inspect", args: "POOL", short: "Show a pool: its settings, launcher, hours and problems", min: 1, max: 1, run: inWorkspace(inspectPool)},
		{name: "pools launches", args: "[POOL]", short: "List the current and recent launches, with their jobs", max: 1, run: inWorkspace(listLaunches)},
		{name: "pools logs", args: "LAUNCH", short: "Show the last lines of a launch whose job has failed or died", min: 1, max: 1, run: inWorkspace(showLaunchOutput)},
		{name: "pools disable", args: "POOL", short: "Stop the launches of a pool, and cancel its pending jobs; its workers continue until they are idle", min: 1, max: 1, run: inWorkspace(enablePool(false))},
		{name: "pools enable", args: "POOL", short: "Allow the launches of a pool, and end its backoff after failures", min: 1, max: 1, run: inWorkspace(enablePool(true))},
		{name: "pools remove", args: "POOL", short: "Remove a pool that has no launcher and no workers", min: 1, max: 1, make: func() options { return workspaceCommand{&poolsRemoveOptions{}} }},
		{name: "pools worker", offline: true, short: "Run the worker of a launch; this is the command in a pool's jobs", long: poolsWorkerHelp, run: runLaunchedWorker},
		{name: "pools create", short: "Explain how pools are created", max: -1, rawArgs: true, hidden: true, run: explainPoolsCreate},
		{name: "sessions list", short: "List the agents that serve the workspace", make: func() options { return workspaceCommand{&sessionsListOptions{}} }},
		{name: "history", hasListAlias: true, short: "Show the disk usage of finished runs, and how long they are kept", run: withClient(showHistory)},
		{name: "history set", short: "Change when finished runs are archived, and how long they are kept",
			make: func() options { return &historySetOptions{} }},
		{name: "history prune", short: "Remove the uploaded files that no run uses, instead of keeping them for a day", run: withClient(pruneUploads)},
		{name: "backup save", args: "FILE", short: "Back up the whole mesh while it is running, to a file or stdout (-)", long: backupSaveHelp, min: 1, max: 1,
			make: func() options { return &backupSaveOptions{} }},
		{name: "backup inspect", args: "FILE", short: "Verify a backup and show its contents, without contacting a node", min: 1, max: 1,
			run: inspectBackup},
		{name: "backup restore", args: "FILE [BASE...]", short: "Create the first node of a new mesh from a backup", long: backupRestoreHelp, min: 1, max: -1,
			make: func() options { return &backupRestoreOptions{} }},
		{name: "resume", short: "Let work start again in a mesh that was recovered or restored", long: resumeHelp,
			make: func() options { return clientCommand{&resumeOptions{}} }},
		{name: "bench", short: "Benchmark a mesh with fixed workloads", long: benchHelp, make: func() options { return &benchOptions{} }},
		{name: "node", args: "[FLAGS OF COFLUX-NODE]", short: "Run a node, as coflux-node does", hidden: true, rawArgs: true, run: runNode},
	}
}

// accessCommands returns the commands for access control.
func accessCommands() []command {
	return []command{
		{name: "login", args: "URL", short: "Save a token for a mesh, so that the other commands use it", long: loginHelp, max: -1, run: login},
		{name: "logout", args: "[HOST:PORT]", short: "Remove a saved token", max: 1, run: logout},
		{name: "contexts", hasListAlias: true, args: "[HOST:PORT]", short: "List the logins, or switch to one", max: 1, run: listOrSwitchContexts},
		{name: "tokens list", short: "List the access tokens of users and programs", run: withClient(listTokens)},
		{name: "tokens inspect", args: "TOKEN-ID", short: "Show what a token allows", min: 1, max: 1, run: withClient(inspectToken)},
		{name: "tokens create", short: "Create a token, and show it once", long: tokensHelp, make: func() options { return clientCommand{&tokensCreateOptions{}} }},
		{name: "tokens revoke", args: "TOKEN-ID", short: "Revoke the access that a token grants", min: 1, max: 1, run: revokeToken},
		{name: "links create", args: "MODULE/TARGET", short: "Create an expiring link that lets users start one workflow", long: linksHelp, min: 1, max: 1, make: func() options { return &linksCreateOptions{} }},
		{name: "issuers list", short: "List the OpenID providers whose users have access", run: withClient(listIssuers)},
		{name: "issuers add", args: "URL", short: "Grant access to the users of an OpenID provider", long: issuersHelp, min: 1, max: 1, make: func() options { return clientCommand{&issuersAddOptions{}} }},
		{name: "issuers remove", args: "URL", short: "Revoke access for all users of a provider", min: 1, max: 1, run: withClient(removeIssuer)},
		{name: "secrets list", short: "List the names of the workspace's secrets", run: inWorkspace(listSecrets)},
		{name: "secrets set", args: "NAME", short: "Set a secret, read from stdin, a file or the terminal", long: secretsSetHelp, min: 1, max: 2, make: func() options { return &secretsSetOptions{} }},
		{name: "secrets delete", args: "NAME", short: "Remove a secret", min: 1, max: 1, run: inWorkspace(deleteSecret)},
		{name: "audit", hasListAlias: true, short: "Show the audit log: who did what, from where, and through which node", long: auditHelp, make: func() options { return clientCommand{&auditOptions{}} }},
	}
}

// miscCommands returns the commands that concern the CLI itself.
func miscCommands() []command {
	return []command{
		{name: "completion", offline: true, args: "bash|zsh|fish", short: "Print a shell completion script for commands, runs, workflows and more", min: 1, max: 1,
			long: completionHelp, run: printCompletionScript},
		{name: "__complete", hidden: true, rawArgs: true, run: printCompletions},
		{name: "docs", offline: true, args: "[PAGE|WORDS...]", short: "Print or search the manual, without a node", max: -1, long: docsHelp, run: showDocs},
		{name: "help", offline: true, args: "[COMMAND]", short: "Show help for a command; 'help all' lists every command", max: 2, run: showHelp},
		{name: "version", offline: true, short: "Print the version", run: printVersion},
	}
}

// findCommand returns the command named by words. A second word that is not part of the name is
// prepended to rest.
func findCommand(words []string, rest *[]string) *command {
	if cmd := lookupCommand(strings.Join(words, " ")); cmd != nil || len(words) < 2 {
		return cmd
	}
	if cmd := listCommandFor(words[0]); cmd != nil && words[1] == "list" {
		return cmd
	}
	cmd := lookupCommand(words[0])
	if cmd != nil {
		*rest = append([]string{words[1]}, *rest...)
	}
	return cmd
}

func lookupCommand(name string) *command {
	table := commands()
	i := slices.IndexFunc(table, func(c command) bool { return c.name == name })
	if i < 0 {
		return nil
	}
	return &table[i]
}

// listCommandFor returns the list command that runs when noun has no subcommand, or nil.
func listCommandFor(noun string) *command {
	for _, name := range []string{noun, noun + " list", noun + " inspect"} {
		if cmd := lookupCommand(name); cmd != nil && (cmd.hasListAlias || strings.HasSuffix(name, " list")) {
			return cmd
		}
	}
	return nil
}

// isGroup reports whether word has subcommands.
func isGroup(word string) bool {
	return slices.ContainsFunc(commands(), func(c command) bool { return strings.HasPrefix(c.name, word+" ") || c.hasListAlias && c.name == word })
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
