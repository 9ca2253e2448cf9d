package main

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/access"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/machines"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/monitoring"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/state"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// group is a section of the command table.
type group struct {
	title    string
	common   string // the most frequently used commands
	commands []cli.Command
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
func commands() (all []cli.Command) {
	for _, g := range groups() {
		all = append(all, g.commands...)
	}
	return all
}

// startCommands returns the commands that start work and deploy code.
func startCommands() []cli.Command {
	return []cli.Command{
		{Name: "init", Offline: true, Args: "[DIR]", Short: "Create a project", Long: deploy.InitHelp, Max: 1,
			Run: deploy.Init},
		{Name: "submit", Args: "MODULE/TARGET [ARGUMENT...]", Short: "Start a workflow and wait for it",
			Long: workflows.SubmitHelp, Min: 1, Max: -1, Make: func() cli.Options { return &workflows.SubmitOptions{} }},
		{Name: "workflow.run", Args: "MODULE TARGET [ARGUMENT...]", Short: "Same as submit, with module and target as separate arguments",
			Long: workflows.SubmitHelp, Min: 2, Max: -1, Make: func() cli.Options { return &workflows.SubmitOptions{SeparateTarget: true} }},
		{Name: "run", Args: "SCRIPT.py [ARGUMENT...]", Short: "Send a single file to all nodes, and run its workflow", Long: deploy.RunHelp, Min: 1, Max: -1,
			Make: func() cli.Options { return &deploy.RunScriptOptions{} }},
		{
			Name:  "backfill",
			Args:  "MODULE/TARGET [ARGUMENT...]",
			Short: "Run a workflow for many values or past times, or for what is outdated, failed or missing",
			Long:  workflows.BackfillHelp,
			Min:   1,
			Max:   -1,
			Make:  func() cli.Options { return &workflows.BackfillOptions{} }},
		{Name: "deploy", Args: "[DIR]", Short: "Deploy a project's code to all nodes", Long: deploy.DeployHelp, Max: 1, Make: func() cli.Options { return &deploy.DeployOptions{} }},
		{Name: "deployments", HasListAlias: true, Short: "List deployments, their versions, and the executions that still use them", Run: cli.InWorkspace(deploy.ListDeployments)},
		{Name: "deployments inspect", Args: "DEPLOYMENT", Short: "Show the versions of a deployment", Min: 1, Max: 1, Run: cli.InWorkspace(deploy.InspectDeployment)},
		{Name: "deployments remove", Args: "DEPLOYMENT", Short: "Remove a deployment with all its versions", Long: deploy.UndeployHelp, Min: 1, Max: 1, Run: cli.InWorkspace(deploy.RemoveDeployment)},
		{Name: "rollback", Args: "DEPLOYMENT", Short: "Roll back to an older version of a deployment", Min: 1, Max: 1, Long: deploy.RollbackHelp, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &deploy.RollbackOptions{}} }},
		{Name: "env list", Short: "List the environment variables of the workspace", Run: cli.InWorkspace(deploy.ListEnv)},
		{Name: "env get", Args: "NAME", Short: "Print the value of an environment variable", Min: 1, Max: 1, Run: cli.InWorkspace(deploy.GetEnv)},
		{
			Name: "env set", Args: "NAME VALUE", Short: "Set environment variables for new runs",
			Long: deploy.EnvSetHelp, Min: 1, Max: -1, Make: func() cli.Options { return &deploy.EnvSetOptions{} },
		},
		{Name: "env import", Args: "FILE", Short: "Set variables and secrets from a .env file", Long: deploy.EnvImportHelp, Min: 1, Max: 1, Make: func() cli.Options { return &deploy.EnvImportOptions{} }},
		{Name: "env delete", Args: "NAME...", Short: "Delete environment variables", Min: 1, Max: -1, Run: cli.RunFunc(deploy.DeleteEnv)},
		{Name: "manifests discover", Args: "[MODULE...]", Short: "List the workflows of modules on this machine, without contacting a node", Max: -1,
			Make: func() cli.Options { return &workflows.ManifestsDiscoverOptions{} }},
		{Name: "manifests register", Args: "[MODULE...]", Short: "Register the workflows of modules, so that they can be submitted", Max: -1,
			Make: func() cli.Options { return &workflows.ManifestsRegisterOptions{} }},
		{Name: "manifests archive", Args: "MODULE", Short: "Unregister the workflows of a module", Min: 1, Max: 1,
			Run: cli.InWorkspace(workflows.ArchiveManifest)},
		{Name: "sdk install", Short: "Install the coflux Python package, for editors, scripts, tests and notebooks", Long: deploy.SDKInstallHelp,
			Make: func() cli.Options { return &deploy.SDKInstallOptions{} }},
		{Name: "dev", Args: "[--run MODULE/TARGET [ARGUMENT...]]", Short: "Start a mesh on this machine, for development or a single run", Max: -1,
			Long: machines.DevHelp, Make: func() cli.Options { return &machines.DevOptions{} }},
	}
}

// viewCommands returns the commands that show runs and their outcomes.
func viewCommands() []cli.Command {
	return []cli.Command{
		{Name: "runs list", Args: "[WORD...]", Short: "List runs, newest first, optionally filtered by search words and flags", Long: runs.ListHelp, Max: -1, Make: func() cli.Options { return &runs.RunsListOptions{} }},
		{Name: "runs inspect", Args: "RUN[:STEP]", Short: "Show a run: its steps and where they ran", Min: 1, Max: 1,
			Long: runs.InspectHelp, Make: func() cli.Options { return &runs.RunsInspectOptions{} }},
		{Name: "runs observations", Args: "RUN[:STEP]", Short: "Show the observations that a durable workflow has recorded and replays when it resumes", Min: 1, Max: 1, Long: runs.ObservationsHelp,
			Run: cli.InWorkspace(runs.ListObservations)},
		{Name: "runs result", Args: "RUN[:STEP[:ATTEMPT]]", Short: "Show the result of a run, a step or an attempt", Min: 1, Max: 1, Long: values.ValuesHelp, Make: func() cli.Options { return &runs.RunsResultOptions{} }},
		{Name: "workflows list", Short: "List the workflows, their latest outcomes, and when they run next", Run: cli.InWorkspace(workflows.ListWorkflows)},
		{
			Name:  "workflows inspect",
			Args:  "MODULE/NAME",
			Short: "Show a workflow's description, parameters, schedules, periods and latest runs",
			Min:   1,
			Max:   1,
			Run:   workflows.InspectWorkflow,
		},
		{Name: "open", Args: "[RUN|MODULE/NAME]", Short: "Open a run or a workflow in the web UI", Max: 1, Long: cli.OpenHelp,
			Run: cli.InWorkspace(runs.OpenWebUI)},
		{
			Name:  "logs",
			Args:  "[RUN[:STEP[:ATTEMPT]]]",
			Short: "Show the logs and output of a run, or search those of many",
			Long:  monitoring.LogsHelp,
			Max:   2,
			Make:  func() cli.Options { return &monitoring.LogsOptions{} },
		},
		{Name: "why", Args: "RUN[:STEP]", Short: "Explain what a run or a step is waiting for, and what would unblock it", Min: 1, Max: 1, Long: runs.WhyHelp, Run: cli.InWorkspace(runs.ExplainWait)},
		{Name: "costs", Args: "[RUN]", Short: "Show resource usage (CPU time and memory) by workflow, user and more", Max: 1, Long: monitoring.CostsHelp,
			Make: func() cli.Options { return &monitoring.CostsOptions{} }},
		{Name: "costs forget", Args: "MODULE/TASK", Short: "Discard the memory estimate of a task or workflow", Min: 1, Max: 1, Long: monitoring.CostsForgetHelp, Run: cli.InWorkspace(monitoring.ResetMemoryEstimate)},
		{Name: "queue", HasListAlias: true, Short: "Show what is queued and running", Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &runs.QueueOptions{}} }},
		{Name: "failures", HasListAlias: true, Short: "List the failed runs that nobody has dealt with, by workflow and error", Long: monitoring.FailuresHelp, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &monitoring.FailuresOptions{}} }},
		{Name: "failures retry", Args: "[GROUP|RUN...]", Short: "Retry failed runs, however many", Long: monitoring.FailuresRetryHelp, Max: -1, Make: func() cli.Options { return &monitoring.ChangeFailuresOptions{Action: "retry", PastTense: "retried"} }},
		{
			Name: "failures resolve", Args: "STEP", Min: 1, Max: 1, Long: control.ResolveHelp,
			Short: "Report whether a call with an unknown outcome has happened, and continue its run",
			Make:  func() cli.Options { return &control.ResolveOptions{} },
		},
		{Name: "failures dismiss", Args: "[GROUP|RUN...|STEP...]", Short: "Stop listing failed runs, without retrying them", Long: monitoring.FailuresDismissHelp, Max: -1, Make: func() cli.Options {
			return &monitoring.ChangeFailuresOptions{Action: "dismiss", PastTense: "dismissed"}
		}},
		{Name: "manifests inspect", HasListAlias: true, Short: "List the registered workflows", Make: func() cli.Options {
			return cli.WorkspaceCommand{WorkspaceOptions: &workflows.ManifestsInspectOptions{}}
		}},
		{Name: "inputs list", Short: "List the questions that runs are waiting on", Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &runs.InputsListOptions{}} }},
		{Name: "inputs inspect", Args: "INPUT", Short: "Show a question and its answer", Min: 1, Max: 1, Run: cli.WithClient(runs.InspectInput)},
		{Name: "events list", Args: "[KEY]", Short: "List unconsumed events, and the keys that runs are waiting for", Max: 1, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &runs.EventsListOptions{}} }},
		{Name: "assets inspect", Args: "ASSET", Short: "List the files of an asset", Min: 1, Max: 1, Make: func() cli.Options { return &values.AssetsInspectOptions{} }},
		{Name: "assets download", Args: "ASSET", Short: "Download the files of an asset into a directory", Min: 1, Max: 1, Make: func() cli.Options { return &values.AssetsDownloadOptions{} }},
		{Name: "blobs get", Args: "KEY", Short: "Write a blob to stdout or a file", Min: 1, Max: 1, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &values.BlobsGetOptions{}} }},
		{Name: "blobs put", Args: "FILE", Short: "Store a file as a blob and print its key; it expires after an hour unless a run refers to it",
			Min: 1, Max: 1, Run: cli.WithClient(values.PutBlob)},
	}
}

// controlCommands returns the commands that control running work.
func controlCommands() []cli.Command {
	return []cli.Command{
		{Name: "runs cancel", Args: "[RUN|EXECUTION]", Short: "Cancel a run, an execution and its descendants, or many runs", Max: 1, Long: control.CancelHelp, Make: func() cli.Options { return &control.RunsCancelOptions{} }},
		{Name: "runs rerun", Args: "[RUN[:STEP]]", Short: "Rerun a workflow or a step, or the workflows of many runs", Max: 1, Long: control.RerunHelp,
			Make: func() cli.Options { return &control.RunsRerunOptions{} }},
		{Name: "runs check", Args: "[RUN...]", Short: "Replay durable runs with the current code, and show how they would differ", Max: -1, Long: control.CheckHelp,
			Make: func() cli.Options { return &control.RunsCheckOptions{} }},
		{Name: "runs move", Args: "[RUN...]", Short: "Move durable or queued runs to the current code", Max: -1, Long: control.MoveHelp,
			Make: func() cli.Options { return &control.RunsMoveOptions{} }},
		{Name: "runs delete", Args: "[RUN...]", Short: "Delete finished runs with their values and logs", Max: -1, Long: control.RunsDeleteHelp,
			Make: func() cli.Options { return &control.RunsDeleteOptions{} }},
		{Name: "runs repair", Args: "RUN[:STEP]", Short: "Rerun a step with different arguments, or provide its result", Min: 1, Max: 1, Long: control.RepairHelp,
			Make: func() cli.Options { return &control.RunsRepairOptions{} }},
		{Name: "fix", Args: "[RUN[:STEP]]", Short: "Debug a failed step on this machine, and continue its run with the change", Max: 1, Long: deploy.FixHelp,
			Make: func() cli.Options { return &deploy.FixOptions{} }},
		{Name: "inputs respond", Args: "INPUT ANSWER", Short: "Answer a question", Min: 2, Max: 2, Long: runs.RespondHelp, Run: runs.RespondToInput},
		{Name: "inputs dismiss", Args: "INPUT", Short: "Decline to answer a question", Min: 1, Max: 1, Run: runs.DismissInput},
		{Name: "events send", Args: "KEY [VALUE]", Short: "Send an event to a run that is waiting for it or will wait for it", Min: 1, Max: 2, Long: runs.EventsSendHelp,
			Make: func() cli.Options { return &runs.EventsSendOptions{} }},
		{Name: "events delete", Args: "[EVENT...]", Short: "Remove unconsumed events", Max: -1, Make: func() cli.Options { return &runs.EventsDeleteOptions{} }},
		{Name: "workspaces list", Short: "List the workspaces", Run: cli.WithClient(state.ListWorkspaces)},
		{Name: "workspaces inspect", Args: "WORKSPACE", Short: "Show a workspace", Min: 1, Max: 1, Run: cli.WithClient(state.InspectWorkspace)},
		{Name: "workspaces create", Args: "NAME", Short: "Create a workspace", Min: 1, Max: 1,
			Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &state.WorkspacesCreateOptions{}} }},
		{Name: "workspaces update", Short: "Rename the workspace, or change its base",
			Make: func() cli.Options { return &state.WorkspacesUpdateOptions{} }},
		{Name: "workspaces pause", Short: "Pause the workspace: no new work starts, but running work continues",
			Run: state.ChangeWorkspace("Paused", (*client.Client).PauseWorkspace)},
		{Name: "workspaces resume", Short: "Resume a paused workspace", Run: state.ChangeWorkspace("Resumed", (*client.Client).ResumeWorkspace)},
		{Name: "workspaces archive", Short: "Archive the workspace permanently: running work is abandoned, queued work is cancelled",
			Long: "Its schedules, deployments, secrets, states and once= keys are deleted, without confirmation.",
			Run:  state.ChangeWorkspace("Archived", (*client.Client).ArchiveWorkspace)},
		{Name: "concurrency list", Short: "List the named concurrency limits", Run: cli.InWorkspace(state.ListLimits)},
		{Name: "concurrency set", Args: "NAME LIMIT", Short: "Set how many executions that use a named limit may run concurrently", Long: state.ConcurrencySetHelp, Min: 2, Max: 2,
			Run: state.SetLimit},
		{Name: "concurrency clear", Args: "NAME", Short: "Remove a limit override, so that the limit in the code applies again", Min: 1, Max: 1, Run: cli.InWorkspace(state.ClearLimit)},
		{Name: "state list", Short: "List the state that workflows keep between runs", Run: cli.InWorkspace(state.ListStates)},
		{Name: "state get", Args: "NAME", Short: "Print the value of a state variable", Long: state.StateGetHelp, Min: 1, Max: 1, Run: cli.InWorkspace(state.GetState)},
		{Name: "state history", Args: "NAME", Short: "Show the change history of a state variable", Min: 1, Max: 1, Run: cli.InWorkspace(state.ShowStateHistory)},
		{Name: "state set", Args: "NAME VALUE", Short: "Set the value of a state variable", Long: state.StateSetHelp, Min: 2, Max: 2, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &state.StateSetOptions{}} }},
		{Name: "state delete", Args: "NAME", Short: "Delete the value of a state variable, resetting it to its default", Min: 1, Max: 1, Run: cli.InWorkspace(state.DeleteState)},
		{Name: "once list", Args: "[PREFIX]", Short: "List the keys of effects that must not repeat", Long: state.OnceListHelp, Max: 1, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &state.OnceListOptions{}} }},
		{Name: "once inspect", Args: "KEY", Short: "Show the status, the step and the result of a key", Min: 1, Max: 1, Run: cli.InWorkspace(state.InspectOnceKey)},
		{Name: "once forget", Args: "[KEY]", Short: "Forget keys, so that the next calls with them run", Long: state.OnceForgetHelp, Max: 1, Make: func() cli.Options { return &state.OnceForgetOptions{} }},
		{Name: "once record", Args: "[KEY]", Short: "Set keys as succeeded or closed, so that their calls do not run", Long: state.OnceRecordHelp, Max: 1, Make: func() cli.Options { return &state.OnceRecordOptions{} }},
		{Name: "once lifetime", Args: "[DURATION]", Short: "Show or set how long the workspace keeps its keys", Long: state.OnceLifetimeHelp, Max: 1, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &state.OnceLifetimeOptions{}} }},
		{Name: "once missing", Short: "Show which keys a restore or recovery may have lost, and what to do", Long: state.OnceMissingHelp, Run: cli.WithClient(state.ShowMissingOnceKeys)},
		{Name: "once release", Args: "[KEY...]", Short: "Let calls run that are held after a restore or recovery", Long: state.OnceReleaseHelp, Max: -1, Make: func() cli.Options { return &state.OnceReleaseOptions{} }},
		{Name: "alerts list", Short: "List the alerts that are sent when something goes wrong", Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &automation.AlertsListOptions{}} }},
		{Name: "alerts inspect", Args: "NAME", Short: "Show an alert and the outcome of its last notification", Min: 1, Max: 1, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &automation.AlertsInspectOptions{}} }},
		{Name: "alerts create", Args: "NAME", Short: "Send notifications when something goes wrong", Long: automation.AlertsHelp, Min: 1, Max: 1, Make: func() cli.Options { return &automation.AlertsCreateOptions{} }},
		{Name: "alerts test", Args: "NAME", Short: "Send a notification that is marked as a test", Min: 1, Max: 1, Make: func() cli.Options { return &automation.AlertsTestOptions{} }},
		{Name: "alerts mute", Args: "NAME DURATION", Short: "Drop the events of an alert for a time, such as 2h or 3d", Min: 2, Max: 2, Make: func() cli.Options { return &automation.AlertsMuteOptions{} }},
		{Name: "alerts unmute", Args: "NAME", Short: "Let a muted alert send notifications again", Min: 1, Max: 1, Make: func() cli.Options { return &automation.AlertsMuteOptions{} }},
		{Name: "alerts delete", Args: "NAME", Short: "Delete an alert and stop its notifications", Min: 1, Max: 1, Make: func() cli.Options { return &automation.AlertsDeleteOptions{} }},
	}
}

// scheduleCommands returns the commands for schedules, calendars and webhooks.
func scheduleCommands() []cli.Command {
	return []cli.Command{
		{Name: "schedules list", Short: "List the schedules, with their next runs", Run: cli.InWorkspace(automation.ListSchedules)},
		{Name: "schedules create", Args: "NAME MODULE/TARGET [ARGUMENT...]", Short: "Start a workflow repeatedly, at fixed times", Long: automation.SchedulesHelp,
			Min: 2, Max: -1, Make: func() cli.Options { return &automation.SchedulesPutOptions{Create: true} }},
		{Name: "schedules set", Args: "NAME MODULE/TARGET [ARGUMENT...]", Short: "Create a schedule or replace its settings; safe to repeat", Long: automation.SchedulesSetHelp,
			Min: 2, Max: -1, Make: func() cli.Options { return &automation.SchedulesPutOptions{Create: true, Replace: true} }},
		{Name: "schedules update", Args: "NAME [ARGUMENT...]", Short: "Change a schedule's workflow, arguments or timing", Long: automation.SchedulesHelp, Min: 1, Max: -1,
			Make: func() cli.Options { return &automation.SchedulesPutOptions{} }},
		{Name: "schedules inspect", Args: "NAME", Short: "Show the runs and missing times of a schedule, or the values of a backfill", Min: 1, Max: 1,
			Run: cli.InWorkspace(automation.InspectSchedule)},
		{Name: "schedules import", Args: "crontab FILE...", Short: "Import crontab entries as schedules", Long: automation.ImportHelp, Min: 2, Max: -1,
			Make: func() cli.Options { return &automation.ImportOptions{} }},
		{Name: "schedules next", Args: "NAME [N]", Short: "List the next scheduled times of a schedule", Min: 1, Max: 2, Run: automation.ListScheduledTimes},
		{Name: "schedules run", Args: "NAME", Short: "Start a run of a schedule immediately, or rerun the failed runs of a backfill", Min: 1, Max: 1,
			Run: cli.InWorkspace(automation.RunSchedule)},
		{
			Name:  "schedules backfill",
			Args:  "NAME",
			Short: "Run a schedule for its past times",
			Long:  workflows.ScheduleBackfillHelp,
			Min:   1,
			Max:   1,
			Make:  func() cli.Options { return &workflows.ScheduleBackfillOptions{} }},
		{Name: "schedules pause", Args: "NAME", Short: "Pause a schedule; scheduled times are skipped while it is paused", Min: 1, Max: 1,
			Run: automation.ChangeSchedule("Paused", (*client.Client).PauseSchedule)},
		{Name: "schedules resume", Args: "NAME", Short: "Resume a paused schedule", Min: 1, Max: 1,
			Run: automation.ChangeSchedule("Resumed", (*client.Client).ResumeSchedule)},
		{Name: "schedules delete", Args: "NAME", Short: "Remove a schedule; its runs continue", Min: 1, Max: 1,
			Run: automation.ChangeSchedule("Deleted", (*client.Client).DeleteSchedule)},
		{Name: "calendars list", Short: "List the calendars, which define the days on which schedules run", Run: automation.ListCalendars},
		{Name: "calendars set", Args: "CALENDAR", Short: "Create or update a calendar: its country, weekend, non-working days and working days", Long: automation.CalendarsHelp, Min: 1, Max: 1,
			Make: func() cli.Options { return &automation.CalendarsSetOptions{} }},
		{Name: "calendars import", Args: "CALENDAR FILE", Short: "Add the days of an .ics file to a calendar", Long: automation.CalendarImportHelp, Min: 2, Max: 2,
			Make: func() cli.Options { return &automation.CalendarsImportOptions{} }},
		{Name: "calendars inspect", Args: "CALENDAR [YEAR]", Short: "Show a calendar with its holidays for a year, or for the next twelve months", Min: 1, Max: 2,
			Run: automation.InspectCalendar},
		{Name: "calendars countries", Args: "[CODE]", Short: "List the countries and markets with built-in holidays, or the regions of a country", Max: 1,
			Run: automation.ListCountries},
		{Name: "calendars delete", Args: "CALENDAR", Short: "Remove a calendar that no schedule uses", Min: 1, Max: 1, Run: cli.WithClient(automation.DeleteCalendar)},
		{Name: "webhooks list", Short: "List the webhooks, which are URLs that start workflows", Run: cli.InWorkspace(automation.ListWebhooks)},
		{Name: "webhooks inspect", Args: "NAME", Short: "Show a webhook and the outcomes of its latest calls", Min: 1, Max: 1, Run: cli.InWorkspace(automation.InspectWebhook)},
		{Name: "webhooks add", Args: "NAME [MODULE/TARGET]", Short: "Create a webhook: a URL that starts a workflow or sends an event", Long: automation.WebhooksHelp, Min: 1, Max: 2,
			Make: func() cli.Options { return &automation.WebhooksPutOptions{Add: true} }},
		{Name: "webhooks update", Args: "NAME [MODULE/TARGET]", Short: "Change a webhook, keeping its URL and secret", Min: 1, Max: 2, Make: func() cli.Options { return &automation.WebhooksPutOptions{} }},
		{Name: "webhooks renew", Args: "NAME", Short: "Rotate a webhook's secret; the old one stops working immediately", Min: 1, Max: 1, Make: func() cli.Options { return &automation.WebhooksRenewOptions{} }},
		{Name: "webhooks pause", Args: "NAME", Short: "Pause a webhook, so that it refuses requests", Min: 1, Max: 1, Run: automation.WebhookChange("pause", "Paused")},
		{Name: "webhooks resume", Args: "NAME", Short: "Resume a paused webhook", Min: 1, Max: 1, Run: automation.WebhookChange("resume", "Resumed")},
		{Name: "webhooks remove", Args: "NAME", Short: "Remove a webhook; its runs continue", Min: 1, Max: 1, Run: automation.WebhookChange("remove", "Removed")},
	}
}

// nodeAdminCommands returns the commands that manage nodes and their data.
func nodeAdminCommands() []cli.Command {
	return []cli.Command{
		{Name: "doctor", Short: "Check the health of the mesh, and suggest remedies", Long: machines.DoctorHelp, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.DoctorOptions{}} }},
		{Name: "nodes", HasListAlias: true, Short: "List the nodes and workers of the mesh, and how many failures it tolerates", Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.NodesOptions{}} }},
		{Name: "nodes inspect", Args: "NODE", Short: "Show a node: its state, its resources, and what it serves", Min: 1, Max: 1, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.NodesInspectOptions{}} }},
		{Name: "nodes drain", Args: "NODE", Short: "Stop assigning new work to a node, for example before maintenance", Long: machines.NodesDrainHelp, Min: 1, Max: 1,
			Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.NodesDrainOptions{}} }},
		{Name: "nodes back", Args: "NODE", Short: "Let a drained node accept work again", Min: 1, Max: 1, Run: cli.WithClient(machines.UndrainNode)},
		{Name: "nodes remove", Args: "NODE", Short: "Permanently remove a node from the mesh, whether it is up or down", Long: machines.NodesRemoveHelp, Min: 1, Max: 1,
			Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.NodesRemoveOptions{}} }},
		{Name: "nodes lost", Args: "NODE", Short: "Declare that a node's machine is off, so that nothing waits for it", Long: machines.NodesLostHelp,
			Min: 1, Max: 1, Run: cli.WithClient(machines.DeclareNodeLost)},
		{Name: "nodes lease", Args: "DURATION", Short: "Change how long an execution may run without contact with the leader", Long: machines.NodesLeaseHelp,
			Min: 1, Max: 1, Run: machines.SetLease},
		{Name: "join-token", Short: "Create a token that lets machines join the mesh", Long: machines.JoinTokenHelp, Make: func() cli.Options { return &machines.JoinTokenOptions{} }},
		{Name: "rotate-secret", Short: "Rotate the mesh secret, to lock out a machine that had the old one", Long: machines.RotateSecretHelp, Run: cli.WithClient(machines.RotateSecret)},
		{Name: "worker", Args: "[MODULE...]", Short: "Run tasks and workflows, attached to a node", Max: -1, Long: machines.WorkerHelp,
			Make: func() cli.Options { return &machines.WorkerOptions{} }},
		{Name: "agent.run", Args: "MODULE...", Short: "Same as worker, but with --reload instead of --watch", Max: -1, Long: machines.WorkerHelp,
			Make: func() cli.Options { return &machines.WorkerOptions{AgentRun: true} }},
		{Name: "pools", HasListAlias: true, Short: "List the pools that launch workers on demand, with their hours", Long: machines.PoolsHelp, Run: cli.InWorkspace(machines.ListPools)},
		{Name: "pools check", Args: "FILE", Short: "Start one real worker of a pool, and report each stage", Long: machines.PoolsCheckHelp, Min: 1, Max: 1, Make: func() cli.Options { return &machines.PoolsCheckOptions{} }},
		{Name: "pools run", Args: "FILE", Short: "Launch the workers of a pool while work is waiting for them", Long: machines.PoolsRunHelp, Min: 1, Max: 1, Make: func() cli.Options { return &machines.PoolsRunOptions{} }},
		{Name: "pools inspect", Args: "POOL", Short: "Show a pool: its settings, launcher, hours and problems", Min: 1, Max: 1, Run: cli.InWorkspace(machines.InspectPool)},
		{Name: "pools launches", Args: "[POOL]", Short: "List the current and recent launches, with their jobs", Max: 1, Run: cli.InWorkspace(machines.ListLaunches)},
		{Name: "pools logs", Args: "LAUNCH", Short: "Show the last lines of a launch whose job has failed or died", Min: 1, Max: 1, Run: cli.InWorkspace(machines.ShowLaunchOutput)},
		{Name: "pools disable", Args: "POOL", Short: "Stop the launches of a pool, and cancel its pending jobs; its workers continue until they are idle", Min: 1, Max: 1, Run: cli.InWorkspace(machines.EnablePool(false))},
		{Name: "pools enable", Args: "POOL", Short: "Allow the launches of a pool, and end its backoff after failures", Min: 1, Max: 1, Run: cli.InWorkspace(machines.EnablePool(true))},
		{Name: "pools remove", Args: "POOL", Short: "Remove a pool that has no launcher and no workers", Min: 1, Max: 1, Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &machines.PoolsRemoveOptions{}} }},
		{Name: "pools worker", Offline: true, Short: "Run the worker of a launch; this is the command in a pool's jobs", Long: machines.PoolsWorkerHelp, Run: machines.RunLaunchedWorker},
		{Name: "pools create", Short: "Explain how pools are created", Max: -1, RawArgs: true, Hidden: true, Run: machines.ExplainPoolsCreate},
		{Name: "sessions list", Short: "List the agents that serve the workspace", Make: func() cli.Options { return cli.WorkspaceCommand{WorkspaceOptions: &machines.SessionsListOptions{}} }},
		{Name: "history", HasListAlias: true, Short: "Show the disk usage of finished runs, and how long they are kept", Run: cli.WithClient(state.ShowHistory)},
		{Name: "history set", Short: "Change when finished runs are archived, and how long they are kept",
			Make: func() cli.Options { return &state.HistorySetOptions{} }},
		{Name: "history prune", Short: "Remove the uploaded files that no run uses, instead of keeping them for a day", Run: cli.WithClient(state.PruneUploads)},
		{Name: "backup save", Args: "FILE", Short: "Back up the whole mesh while it is running, to a file or stdout (-)", Long: machines.BackupSaveHelp, Min: 1, Max: 1,
			Make: func() cli.Options { return &machines.BackupSaveOptions{} }},
		{Name: "backup inspect", Args: "FILE", Short: "Verify a backup and show its contents, without contacting a node", Min: 1, Max: 1,
			Run: machines.InspectBackup},
		{Name: "backup restore", Args: "FILE [BASE...]", Short: "Create the first node of a new mesh from a backup", Long: machines.BackupRestoreHelp, Min: 1, Max: -1,
			Make: func() cli.Options { return &machines.BackupRestoreOptions{} }},
		{Name: "resume", Short: "Let work start again in a mesh that was recovered or restored", Long: machines.ResumeHelp,
			Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &machines.ResumeOptions{}} }},
		{Name: "bench", Short: "Benchmark a mesh with fixed workloads", Long: machines.BenchHelp, Make: func() cli.Options { return &machines.BenchOptions{} }},
		{Name: "node", Args: "[FLAGS OF COFLUX-NODE]", Short: "Run a node, as coflux-node does", Hidden: true, RawArgs: true, Run: machines.RunNode},
	}
}

// accessCommands returns the commands for access control.
func accessCommands() []cli.Command {
	return []cli.Command{
		{Name: "login", Args: "URL", Short: "Save a token for a mesh, so that the other commands use it", Long: cli.LoginHelp, Max: -1, Run: access.Login},
		{Name: "logout", Args: "[HOST:PORT]", Short: "Remove a saved token", Max: 1, Run: access.Logout},
		{Name: "contexts", HasListAlias: true, Args: "[HOST:PORT]", Short: "List the logins, or switch to one", Max: 1, Run: access.ListOrSwitchContexts},
		{Name: "tokens list", Short: "List the access tokens of users and programs", Run: cli.WithClient(access.ListTokens)},
		{Name: "tokens inspect", Args: "TOKEN-ID", Short: "Show what a token allows", Min: 1, Max: 1, Run: cli.WithClient(access.InspectToken)},
		{Name: "tokens create", Short: "Create a token, and show it once", Long: access.TokensHelp, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &access.TokensCreateOptions{}} }},
		{Name: "tokens revoke", Args: "TOKEN-ID", Short: "Revoke the access that a token grants", Min: 1, Max: 1, Run: access.RevokeToken},
		{Name: "links create", Args: "MODULE/TARGET", Short: "Create an expiring link that lets users start one workflow", Long: access.LinksHelp, Min: 1, Max: 1, Make: func() cli.Options { return &access.LinksCreateOptions{} }},
		{Name: "issuers list", Short: "List the OpenID providers whose users have access", Run: cli.WithClient(access.ListIssuers)},
		{Name: "issuers add", Args: "URL", Short: "Grant access to the users of an OpenID provider", Long: access.IssuersHelp, Min: 1, Max: 1, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &access.IssuersAddOptions{}} }},
		{Name: "issuers remove", Args: "URL", Short: "Revoke access for all users of a provider", Min: 1, Max: 1, Run: cli.WithClient(access.RemoveIssuer)},
		{Name: "secrets list", Short: "List the names of the workspace's secrets", Run: cli.InWorkspace(state.ListSecrets)},
		{Name: "secrets set", Args: "NAME", Short: "Set a secret, read from stdin, a file or the terminal", Long: state.SecretsSetHelp, Min: 1, Max: 2, Make: func() cli.Options { return &state.SecretsSetOptions{} }},
		{Name: "secrets delete", Args: "NAME", Short: "Remove a secret", Min: 1, Max: 1, Run: cli.InWorkspace(state.DeleteSecret)},
		{Name: "audit", HasListAlias: true, Short: "Show the audit log: who did what, from where, and through which node", Long: access.AuditHelp, Make: func() cli.Options { return cli.ClientCommand{ClientOptions: &access.AuditOptions{}} }},
	}
}

// miscCommands returns the commands that concern the CLI itself.
func miscCommands() []cli.Command {
	return []cli.Command{
		{Name: "completion", Offline: true, Args: "bash|zsh|fish", Short: "Print a shell completion script for commands, runs, workflows and more", Min: 1, Max: 1,
			Long: completionHelp, Run: printCompletionScript},
		{Name: "__complete", Hidden: true, RawArgs: true, Run: printCompletions},
		{Name: "docs", Offline: true, Args: "[PAGE|WORDS...]", Short: "Print or search the manual, without a node", Max: -1, Long: docsHelp, Run: showDocs},
		{Name: "help", Offline: true, Args: "[COMMAND]", Short: "Show help for a command; 'help all' lists every command", Max: 2, Run: showHelp},
		{Name: "version", Offline: true, Short: "Print the version", Run: printVersion},
	}
}

// findCommand returns the command named by words. A second word that is not part of the name is
// prepended to rest.
func findCommand(words []string, rest *[]string) *cli.Command {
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

func lookupCommand(name string) *cli.Command {
	table := commands()
	i := slices.IndexFunc(table, func(c cli.Command) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return &table[i]
}

// listCommandFor returns the list command that runs when noun has no subcommand, or nil.
func listCommandFor(noun string) *cli.Command {
	for _, name := range []string{noun, noun + " list", noun + " inspect"} {
		if cmd := lookupCommand(name); cmd != nil && (cmd.HasListAlias || strings.HasSuffix(name, " list")) {
			return cmd
		}
	}
	return nil
}

// isGroup reports whether word has subcommands.
func isGroup(word string) bool {
	return slices.ContainsFunc(commands(), func(c cli.Command) bool {
		return strings.HasPrefix(c.Name, word+" ") || c.HasListAlias && c.Name == word
	})
}

// triggerCommands returns the "triggers" commands.
func triggerCommands() []cli.Command {
	return []cli.Command{
		{Name: "triggers list", Short: "List the triggers: what each one watches, and the outcome of its latest poll", Long: automation.TriggersHelp, Run: cli.InWorkspace(automation.ListTriggers)},
		{Name: "triggers inspect", Args: "TRIGGER", Short: "Show a trigger, what it is waiting for, and its latest and failed runs", Min: 1, Max: 1, Run: automation.InspectTrigger},
		{Name: "triggers test", Args: "TRIGGER", Short: "Show what a trigger would find now, without starting anything", Min: 1, Max: 1, Run: automation.TryTrigger},
		{Name: "triggers poll", Args: "TRIGGER", Short: "Poll a trigger now, and start runs for what it finds", Min: 1, Max: 1, Run: automation.ChangeTriggers("look", "Requested a poll of")},
		{Name: "triggers pause", Args: "TRIGGER...", Short: "Pause triggers, so that they neither poll nor start runs", Min: 1, Max: -1, Run: automation.ChangeTriggers("pause", "Paused")},
		{
			Name:  "triggers resume",
			Args:  "TRIGGER...",
			Short: "Resume triggers, or choose what happens to their existing items",
			Min:   1,
			Max:   -1,
			Make:  func() cli.Options { return &automation.TriggersResumeOptions{} },
		},
		{Name: "triggers forget", Args: "TRIGGER", Short: "Clear the state of a trigger, so that it treats everything as new", Long: automation.TriggersClearStateHelp, Min: 1, Max: 1,
			Run: automation.ChangeTriggers("forget", "Cleared the state of")},
	}
}
