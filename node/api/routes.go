package api

import (
	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/control"
	"github.com/coflux-mesh/coflux/node/api/deploy"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// section is a group of routes, and a chapter of the reference.
type section struct {
	Title  string
	Routes []Route
}

// Routes holds the routes of all sections.
var Routes = func() (all []Route) {
	for _, s := range Sections {
		all = append(all, s.Routes...)
	}
	return all
}()

// Sections is the route table, which lists every HTTP endpoint. The OpenAPI document and the
// reference are generated from it, in this order.
var Sections = []section{
	{"Runs", []Route{
		post("/api/submit_workflow", base.PermSubmit, workflows.SubmitAndAwait,
			"start a run").
			withReply(apitype.SubmitWorkflowResponse{}).
			withNotes("Omitted options default to the workflow's registered options; null disables an option. " +
				"With the header Coflux-Await: true, the response may be application/x-ndjson. Its first line is sent once the run is stored. " +
				"If the run finishes within 200 ms, a second line may follow with its status and result, as in await_runs."),
		callUnchecked("/api/submit_workflows", base.PermSubmit, workflows.SubmitWorkflows,
			"start several runs, in order").
			withTraits(base.AuditedItems).
			withNotes("Check each result: a refused submission does not stop the others. After a result with a status above 500, no later submission has a run in this response; send those again with the same request IDs."),
		get("/api/runs", base.PermRead, runs.ListRuns,
			"the runs of a workspace, newest first, filtered by status, workflow and time").
			withQuery(apitype.RunsQuery{}).
			withNotes("A run must match all filter parameters."),
		getQuery("/api/overview", base.PermRead, monitoring.Overview,
			"the runs of a workspace that have failed and not recovered, are in progress, or wait for an answer"),
		getQuery("/api/failures", base.PermRead, monitoring.Failures,
			"the failed runs that nobody has dealt with, grouped by workflow and error, and the unknown outcomes"),
		getQuery("/api/failure_group", base.PermRead, monitoring.FailureGroup,
			"the trend, the versions and the most frequent messages of a group of failures"),
		getQuery("/api/flow", base.PermRead, monitoring.Flow,
			"completions, failures, backlog and waiting time over 15 minutes, an hour, a day or a week"),
		callUnchecked("/api/change_runs", base.PermSubmit, control.ChangeRuns,
			"retry, dismiss, cancel or move all runs that match a filter").
			withNotes("A request without a cursor only counts the runs. Repeat it with the cursor of each reply until that is null. Any cursor can be used again, on any node, and no run is retried twice."),
		call("/api/resolve_outcome", base.PermOperate, control.ResolveOutcome,
			"report whether a call with an unknown outcome has had its effect, and continue its run").
			withNotes("If successful steps would be rerun, the error is would_repeat."),
		action("/api/dismiss_outcome", base.PermSubmit, control.DismissOutcome,
			"stop listing the unknown outcome of a step with restart=False"),
		action("/api/dismiss_missing", base.PermSubmit, control.DismissMissing,
			"stop listing the missing times of a schedule"),
		get("/api/costs", base.PermRead, monitoring.Costs,
			"the resource usage of runs, by workflow, task, user, label or node").
			withQuery(apitype.CostsQuery{}),
		raw("GET", "/api/costs.csv", base.PermRead, monitoring.CostsCSV,
			"the resource usage of runs as a CSV file for spreadsheets").
			withQuery(apitype.CostsQuery{}).withReply(Content("text/csv")),
		get("/api/usual", base.PermRead, monitoring.TypicalDurations,
			"how long the tasks of a workflow usually take").
			withQuery(apitype.UsualQuery{}),
		get("/api/days", base.PermRead, monitoring.Days,
			"the number of runs of each workflow on each recent day, by status").
			withQuery(apitype.DaysQuery{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}", base.PermRead, runs.Run,
			"a run with all its steps").
			withQuery(apitype.ReadQuery{}).withReply(apitype.RunDoc{}).withEvents(apitype.RunEventDoc{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}/steps", base.PermRead, runs.Steps,
			"a compact summary of the status of a run's steps").
			withQuery(apitype.ReadQuery{}).withReply(apitype.Steps{}).withEvents(apitype.Steps{}).
			withNotes("Use this for lists and timelines of runs with thousands of steps."),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}", base.PermRead, runs.Step,
			"one step of a run, with all its attempts").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/unknown_outcomes", base.PermRead, monitoring.RunUnknownEffects,
			"the unknown outcomes that concern a run").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/observations", base.PermRead, runs.StepObservations,
			"the observations that a step of a durable run replays").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/values", base.PermRead, control.StepValues,
			"the values that a step needs to run on another machine").
			withTraits(base.ReadByPython).
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/await_run", base.PermRead, runs.AwaitRun,
			"wait until a run has finished"),
		getQuery("/api/run_progress", base.PermRead, runs.Progress,
			"how far a run has come, and the questions that it is waiting for"),
		getQuery("/api/await_stream", base.PermRead, runs.AwaitStream,
			"wait for the next stream that a task writes in a run").
			withNotes("Streams are in the order of their calls. Read each with read_stream, then ask again with its step and the next position."),
		getQuery("/api/read_stream", base.PermRead, runs.ReadStream,
			"wait for the next items of a stream that a task writes").
			withNotes("The caller counts as a reader of the stream, so a task that is waiting for its readers continues."),
		getQuery("/topics/workspaces/{workspace}/streams/{stream}", base.PermRead, runs.ShowStream,
			"the status of a stream, with its newest items").
			withNotes("This is for inspecting a stream: it returns at most 100 items, and the caller does not count as a reader."),
		callUnchecked("/api/await_runs", base.PermRead, runs.AwaitRuns,
			"wait until one of several runs has finished").
			withTraits(base.Unaudited),
		call("/api/unmask_result", base.PermWorker, runs.UnmaskResult,
			"the result of a run or an execution, with its secrets instead of ***").
			withNotes("Each request is recorded in the audit log. Errors and the items of streams stay masked."),
		call("/api/cancel_execution", base.PermSubmit, workflows.CancelExecution,
			"cancel an execution and everything that it called"),
		call("/api/revoke_tasks", base.PermSubmit, workflows.RevokeTasks,
			"revoke Celery tasks by their IDs").
			withNotes("Tasks that are waiting are cancelled, and so are tasks and retries with these IDs that would start in the next three hours."),
		call("/api/inspect_celery", base.PermRead, workflows.InspectCelery,
			"the workers, queues or unfinished tasks of a Celery application").
			withTraits(base.Unaudited).
			withNotes("Repeat the request with next as its cursor, and add up the pages."),
		call("/api/purge_celery_queue", base.PermSubmit, workflows.PurgeCeleryQueue,
			"cancel the Celery tasks that wait in a queue").
			withNotes("Repeat the request with next as its cursor. Tasks that are assigned or not yet due are kept."),
		call("/api/rerun_step", base.PermSubmit, control.RerunStep,
			"rerun a step"),
		call("/api/check_run", base.PermSubmit, control.CheckRun,
			"replay a durable run with the current code, without starting a call or changing the run").
			withNotes("The request takes as long as the replay."),
		call("/api/move_run", base.PermSubmit, deploy.MoveRun,
			"continue an unfinished durable run on the current code").
			withNotes("The run is not checked first."),
		callUnchecked("/api/repair_step", base.PermSubmit, control.RepairStep,
			"set new arguments or a result for a step, and resume its workflow").
			withNotes("Setting arguments or a result requires the operate role. With neither, the run resumes with the current code. If successful steps would be rerun, the error is would_repeat."),
		getQuery("/topics/workspaces/{workspace}/queue", base.PermRead, runs.Queue,
			"the queued and running executions, by id"),
		getQuery("/api/queue_totals", base.PermRead, runs.QueueTotals,
			"the number of queued and running executions, by target and by queue"),
		getQuery("/api/why", base.PermRead, runs.Why,
			"what a run or a step is waiting for, and what would unblock it"),
		getQuery("/api/trace", base.PermRead, machines.Trace,
			"when an execution reached each of its stages on this node"),
	}},
	{"Workflows", []Route{
		raw("GET", "/topics/workspaces/{workspace}/manifests", base.PermRead, workflows.Manifests,
			"the registered workflows, by module and name").
			withQuery(apitype.ReadQuery{}).withReply(map[string]map[string]apitype.Definition{}),
		get("/topics/workspaces/{workspace}/modules", base.PermRead, workflows.Modules,
			"the registered workflows with their unfinished runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows", base.PermRead, workflows.Workflows,
			"the registered workflows, with the outcomes of their latest runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows/{module}/{target}", base.PermRead, workflows.Workflow,
			"a workflow with its newest runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows/{module}/{target}/schedules", base.PermRead, automation.WorkflowSchedules,
			"the number of schedules of a workflow, and the five that are due next").
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/periods", base.PermRead, workflows.Periods,
			"the periods of a workflow, such as its days: done, running, failed, missing or outdated, and why"),
		getQuery("/api/period_calendar", base.PermRead, workflows.PeriodCalendar,
			"the status of a workflow and of its upstream and downstream workflows, by hour, day, week or month"),
		getQuery("/api/search", base.PermRead, workflows.Search,
			"find modules, workflows and tasks by name"),
		actionUnchecked("/api/register_manifests", base.PermSubmit, workflows.RegisterManifests,
			"register the workflows of modules, so that they can be submitted"),
		action("/api/archive_module", base.PermSubmit, workflows.ArchiveModule,
			"unregister the workflows of a module"),
	}},
	{"Webhooks", []Route{
		get("/topics/workspaces/{workspace}/webhooks", base.PermRead, automation.Webhooks,
			"the webhooks with their latest calls, without their secrets").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/add_webhook", base.PermOperate, automation.AddWebhook,
			"create a webhook: a URL that starts a workflow when called"),
		actionUnchecked("/api/update_webhook", base.PermOperate, automation.UpdateWebhook,
			"update the workflow and options of a webhook").
			withNotes("Omitted fields are unchanged, as are the URL and the secret."),
		callUnchecked("/api/renew_webhook", base.PermOperate, automation.RenewWebhook,
			"replace the secret of a webhook").
			withNotes("The old secret stops working immediately."),
		action("/api/pause_webhook", base.PermOperate, automation.PauseWebhook,
			"pause a webhook, so that it refuses requests"),
		action("/api/resume_webhook", base.PermOperate, automation.ResumeWebhook,
			"resume a paused webhook"),
		action("/api/remove_webhook", base.PermOperate, automation.RemoveWebhook,
			"remove a webhook").
			withNotes("Its runs continue."),
		raw("POST", base.HookPath+"{webhook}", base.PermOpen, automation.CallWebhook,
			"start the workflow of a webhook").
			withTraits(base.WebhookBody).
			withQuery(apitype.CallWebhookQuery{}).withBody(Content("*/*")).withReply(apitype.WebhookResponse{}).
			withNotes("Requires the webhook's secret or a signature instead of a token. The body is JSON, a form or plain text. The status is 202 if the response does not include the outcome of the run. " +
				"With the sender slack or jira, the status is 200, and the response to a form from Slack is the result as a Slack message, or has no body."),
		raw("GET", base.HookPath+"{webhook}", base.PermOpen, automation.CheckWebhook,
			"check that a webhook exists, without starting a run").
			withQuery(apitype.CallWebhookQuery{}).withReply(apitype.WebhookResponse{}).
			withNotes("Some senders test a URL this way before they save it. It works for a webhook that sets sender, signature or deliveryId. The status is 405 for other webhooks, and for any request with a body, an Authorization header, or a query parameter other than the secret."),
	}},
	{"Deployments", []Route{
		get("/topics/workspaces/{workspace}/deployments", base.PermRead, deploy.Deployments,
			"the deployments of a workspace by name, with their versions and nodes").
			withQuery(apitype.ReadQuery{}),
		getQuery("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/source", base.PermWorker, deploy.StepSource,
			"a Python file at the deployed version that a step ran").
			withNotes("Source code can contain credentials, so this requires the worker role, and covers only .py files."),
		getQuery("/topics/workspaces/{workspace}/runs/{run}/code_changes", base.PermWorker, deploy.CodeChanges,
			"the changes to the deployed Python files between two runs"),
		callUnchecked("/api/deploy", base.PermWorker, deploy.Deploy,
			"deploy a new version of some modules to all nodes of a workspace").
			withTraits(base.ImportsCode).
			withNotes("The node that receives the request imports the modules first, so the request takes as long as the import. The version then becomes current, and the other nodes of the workspace import it too. " +
				"Anyone who deploys can run arbitrary code on the nodes, so this requires the worker role."),
		callUnchecked("/api/plan_deploy", base.PermRead, deploy.PlanDeploy,
			"what a deploy would change, and what would go wrong").
			withTraits(base.Unaudited | base.StateBody).
			withNotes("The client imports the new code, and sends only its description. Nothing is changed."),
		callUnchecked("/api/rollback", base.PermWorker, deploy.Rollback,
			"roll back to an older version of a deployment").
			withTraits(base.ImportsCode).
			withNotes("The version gets a new number. The node that receives the request imports it first."),
		call("/api/move_started", base.PermWorker, deploy.MoveStarted,
			"make the started runs on the versions that a rollback has passed use the restored code").
			withTraits(base.ImportsCode).
			withNotes("Repeat it with the cursor of each reply, until that is null. Any request can be repeated."),
		call("/api/preview_rollback", base.PermWorker, deploy.PreviewRollback,
			"what a rollback would do to schedules and triggers").
			withTraits(base.ImportsCode).
			withNotes("The node that receives the request imports the version. It changes nothing."),
		callUnchecked("/api/compare_automation", base.PermRead, deploy.CompareAutomation,
			"what new code or variables have done to schedules and triggers").
			withTraits(base.Unaudited).
			withNotes("Call it before the change, and again afterwards with the snapshot from the first response. It changes nothing. Its advice refers to the web UI."),
		action("/api/remove_deployment", base.PermWorker, deploy.RemoveDeployment,
			"remove a deployment with all its versions").
			withNotes("Its workflows are unregistered. The request is refused while unfinished executions need the deployment."),
	}},
	{"Notebooks and scripts", []Route{
		call("/api/check_runtime", base.PermWorker, workflows.CheckRuntime,
			"the nodes that can run code from a client").
			withTraits(base.Unaudited).
			withNotes("The routes in this section serve the Python package. They run arbitrary code on the nodes, so they require the worker role."),
		call("/api/open_connection", base.PermWorker, workflows.OpenConnection,
			"start a run to which the client adds calls"),
		callUnchecked("/api/submit_calls", base.PermWorker, workflows.SubmitCalls,
			"add calls to the run of a connection, and keep the connection open").
			withTraits(base.Unaudited).
			withNotes("Either all of the calls are accepted, or none. If the run has ended, the error is connection_closed."),
		callUnchecked("/api/await_calls", base.PermWorker, workflows.AwaitCalls,
			"wait until one of several calls has finished").
			withTraits(base.Unaudited),
		callUnchecked("/api/cancel_calls", base.PermWorker, workflows.CancelCalls,
			"cancel calls, and list those that are now cancelled"),
		action("/api/close_connection", base.PermWorker, workflows.CloseConnection,
			"end the run of a connection").
			withNotes("Unfinished calls are cancelled."),
		call("/api/submit_code", base.PermWorker, workflows.SubmitCode,
			"start a run of a workflow whose code is in the request"),
	}},
	{"Triggers", []Route{
		getQuery("/topics/workspaces/{workspace}/triggers", base.PermRead, automation.Triggers,
			"the triggers by name, with their sources and poll results").
			withNotes("Only the leader has the latest polls, so a stale response may lack them."),
		action("/api/pause_trigger", base.PermSubmit, automation.PauseTrigger,
			"pause a trigger, so that it starts no runs"),
		action("/api/resume_trigger", base.PermSubmit, automation.ResumeTrigger,
			"resume a paused trigger"),
		action("/api/choose_existing", base.PermSubmit, automation.ChooseExisting,
			"resume a trigger, and run or skip the rows or emails that its first poll has found"),
		action("/api/forget_trigger", base.PermSubmit, automation.ForgetTrigger,
			"clear the state of a trigger, so that it treats everything as new").
			withNotes("Trigger events that have not started a run yet are dropped."),
		actionUnchecked("/api/look_trigger", base.PermSubmit, automation.PollTrigger,
			"poll a trigger now").
			withNotes("The response does not wait for the poll."),
		callUnchecked("/api/test_trigger", base.PermSubmit, automation.TryTrigger,
			"poll a trigger as a dry run, without starting any runs").
			withNotes("The request takes as long as the poll."),
	}},
	{"Schedules", []Route{
		getQuery("/topics/workspaces/{workspace}/schedules", base.PermRead, automation.Schedules,
			"the schedules by name, with their next and latest runs"),
		actionUnchecked("/api/create_schedule", base.PermSubmit, automation.CreateSchedule,
			"create a schedule that starts a workflow at fixed times").
			withNotes("The workflow must be registered. Set either cron or every to specify the times, or set each to create a backfill."),
		actionUnchecked("/api/update_schedule", base.PermSubmit, automation.UpdateSchedule,
			"update the arguments, options or timing of a schedule").
			withNotes("Omitted fields are unchanged. A schedule that is declared in a module's code must be changed there."),
		callUnchecked("/api/set_schedule", base.PermSubmit, automation.SetSchedule,
			"create a schedule, or replace its workflow, arguments, options and timing").
			withNotes("Omitted fields get their defaults. An existing schedule keeps its pause and its history, and its next due time unless the timing changes."),
		action("/api/pause_schedule", base.PermSubmit, automation.PauseSchedule,
			"pause a schedule, so that it starts no runs").
			withNotes("Due times that pass while it is paused are skipped."),
		action("/api/resume_schedule", base.PermSubmit, automation.ResumeSchedule,
			"resume a paused schedule"),
		action("/api/delete_schedule", base.PermSubmit, automation.DeleteSchedule,
			"delete a schedule").
			withNotes("Its runs continue."),
		call("/api/run_schedule", base.PermSubmit, automation.RunSchedule,
			"start a run of a schedule immediately").
			withNotes("For a backfill, it starts new runs for the values that have failed."),
		call("/api/backfill_schedule", base.PermSubmit, automation.BackfillSchedule,
			"run a schedule for its due times in a past range").
			withNotes("It creates a backfill with the schedule's current arguments, timing and calendar. Times whose run is queued or in progress are left out. The range can have up to 1000 due times."),
		call("/api/backfill_periods", base.PermSubmit, workflows.BackfillPeriods,
			"run named periods of a workflow, or all that are outdated, failed or missing").
			withNotes("It creates a backfill that runs upstream workflows first, and then the periods whose inputs have changed."),
		getQuery("/api/schedule_runs", base.PermRead, automation.ScheduleRuns,
			"the runs of a schedule and its missing times, or the values of a backfill"),
		getQuery("/api/schedule_times", base.PermRead, automation.ScheduleTimes,
			"the next due times of a schedule"),
		getQuery("/topics/calendars", base.PermRead, automation.Calendars,
			"the calendars by name, with their holidays"),
		actionUnchecked("/api/set_calendar", base.PermOperateMesh, automation.SetCalendar,
			"create or change a calendar, which determines the days on which schedules run").
			withNotes("Omitted fields are unchanged. The next due times of its schedules are updated immediately."),
		action("/api/delete_calendar", base.PermOperateMesh, automation.DeleteCalendar,
			"delete a calendar that no schedule uses"),
		getQuery("/api/due_times", base.PermRead, automation.DueTimes,
			"the due times of all schedules in the coming hours"),
	}},
	{"Questions", []Route{
		getQuery("/topics/workspaces/{workspace}/inputs", base.PermRead, runs.Inputs,
			"the open questions that a run is waiting for, by id"),
		get("/topics/inputs/{input}", base.PermRead, runs.Input,
			"a question, and whether a run is waiting for the answer").
			withQuery(apitype.ReadQuery{}),
		call("/api/get_input", base.PermRead, runs.GetInput,
			"a question, and its answer if there is one").
			withTraits(base.Unaudited),
		call("/api/check_answer", base.PermSubmit, runs.CheckAnswer,
			"validate an answer without sending it").
			withTraits(base.Unaudited),
		call("/api/respond_input", base.PermSubmit, runs.RespondInput,
			"answer a question"),
		call("/api/dismiss_input", base.PermSubmit, runs.DismissInput,
			"decline to answer a question"),
	}},
	{"Events", []Route{
		callUnchecked("/api/send_event", base.PermSubmit, runs.SendEvent,
			"send an event to the oldest wait for its key").
			withNotes("If no run is waiting for the key, the event is kept for 7 days."),
		getQuery("/topics/workspaces/{workspace}/events", base.PermRead, runs.ListEvents,
			"the unconsumed events and the pending event waits"),
		action("/api/delete_event", base.PermSubmit, runs.DeleteEvent,
			"remove an unconsumed event"),
		call("/api/delete_events", base.PermSubmit, runs.DeleteEvents,
			"remove all unconsumed events with a key or a key prefix").
			withNotes("Events that are sent in the meantime are kept. If the request is interrupted, a retry with the same requestId removes the rest."),
	}},
	{"Logs and metrics", []Route{
		raw("GET", "/logs", base.PermRead, monitoring.Logs,
			"the log lines of a run").
			withQuery(apitype.LogsQuery{}).withReply(apitype.LogPageDoc{}).withEvents([]apitype.LogEntryDoc{}),
		raw("GET", "/logs/text", base.PermRead, monitoring.LogText,
			"the log of a run as a text file").
			withQuery(apitype.LogTextQuery{}).withReply(Content("text/plain")).
			withNotes("Each line includes its time (UTC), level and step. Color codes are removed."),
		get("/api/search_logs", base.PermRead, monitoring.SearchLogs,
			"the runs whose logs match a pattern, newest first, with the first matching lines").
			withQuery(apitype.LogSearchQuery{}).
			withNotes("One request searches a limited number of runs. Repeat it with its cursor until that is null."),
		raw("GET", "/metrics", base.PermRead, monitoring.Metrics,
			"Prometheus metrics or, with run or execution, the points that executions have recorded").
			withQuery(apitype.MetricsQuery{}).withReply(apitype.MetricPage{}).withEvents([]apitype.MetricPoint{}).
			withNotes("The Prometheus metrics cover the whole mesh, so they require a token for all workspaces."),
	}},
	{"Files and values", []Route{
		get("/topics/asset/{asset}", base.PermRead, values.Asset,
			"the files of an asset").
			withQuery(apitype.ReadQuery{}),
		raw("GET", "/blobs/{key...}", base.PermRead, values.GetBlob,
			"the content of a blob").
			withQuery(apitype.BlobQuery{}).withReply(Content("application/octet-stream")).
			withNotes("The key may also be the joinedKey of a fragment. The reply is then a pickle that includes the fragment's parts, such as the data of its arrays. If you request a document with the header `Coflux-Joined-Keys: true`, its blobKeys may be such keys, and the node need not store complete copies."),
		raw("HEAD", "/blobs/{key...}", base.PermRead, values.HeadBlob,
			"whether a blob exists").
			withReply(Content("")),
		raw("PUT", "/blobs/{key...}", base.PermSubmit, values.PutBlob,
			"store a blob; its key is the SHA-256 of its content").
			withTraits(base.Unaudited | base.StreamedBody).
			withQuery(apitype.PutBlobQuery{}).withBody(Content("application/octet-stream")),
		get("/api/value_formats", base.PermRead, values.ValueFormats,
			"the formats in which a Python client may send values"),
		call("/api/parse_value", base.PermDesk, values.ParseValue,
			"convert text to JSON, as the CLI does for a parameter without a type").
			withTraits(base.Unaudited),
		raw("PUT", "/api/upload_file", base.PermDesk, values.UploadFile,
			"upload a file for use as an argument").
			withTraits(base.ClaimsBlobs | base.StreamedBody).
			withQuery(apitype.UploadFileQuery{}).withBody(Content("application/octet-stream")).withReply(apitype.File{}).
			withNotes("The reply is the JSON argument for a parameter that is annotated with File. A file can be at most 5 GiB, and is kept for a day unless a run uses it."),
	}},
	{"The desk", []Route{
		get("/api/desk", base.PermDesk, access.Desk,
			"the workflows that the caller may start at the desk, and the runs that the caller started there").
			withQuery(apitype.ReadQuery{}).
			withNotes("The roles desk:GROUP and link:MODULE/NAME allow only the requests in this section, upload_file and parse_value. The submit role allows them for all workflows."),
		callUnchecked("/api/desk/start", base.PermDesk, access.StartAtDesk,
			"start a run that belongs to the caller"),
		getQuery("/api/desk/run", base.PermDesk, access.DeskRun,
			"the status of one of the caller's runs, with its arguments and result"),
		getQuery("/api/desk/latest", base.PermDesk, access.DeskLatest,
			"the latest scheduled results of a workflow with share=\"GROUP:latest\""),
		raw("GET", "/api/desk/file", base.PermDesk, access.DeskFile,
			"a file in the arguments or result of one of the caller's runs").
			withTraits(base.OpensDesk).
			withQuery(apitype.DeskFileQuery{}).withReply(Content("application/octet-stream")),
		action("/api/desk/stop", base.PermDesk, access.StopAtDesk,
			"cancel one of the caller's runs"),
		actionUnchecked("/api/desk/mail", base.PermDesk, access.RequestMail,
			"send an email when one of the caller's runs has ended").
			withNotes("At most one email is sent per run."),
		call("/api/open_link", base.PermOpen, access.OpenLink,
			"store a desk link in a browser"),
	}},
	{"Workspaces", []Route{
		get("/topics/workspaces", base.PermRead, state.Workspaces,
			"the workspaces, by id").
			withQuery(apitype.ReadQuery{}),
		call("/api/create_workspace", base.PermSubmit, state.CreateWorkspace,
			"create a workspace"),
		actionUnchecked("/api/update_workspace", base.PermOperate, state.UpdateWorkspace,
			"rename a workspace, or change its base"),
		action("/api/pause_workspace", base.PermOperate, state.PauseWorkspace,
			"pause a workspace: nothing new starts, but running work continues"),
		action("/api/resume_workspace", base.PermOperate, state.ResumeWorkspace,
			"resume a paused workspace"),
		action("/api/archive_workspace", base.PermSubmit, state.ArchiveWorkspace,
			"archive a workspace permanently").
			withNotes("This requires the operate role, unless the client has created the workspace with a base."),
		get("/api/history", base.PermRead, state.History,
			"the number of archived runs and their retention settings").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/set_history", base.PermAdmin, state.SetHistory,
			"change when finished runs are archived, and how long they are kept").
			withNotes("At least one setting is required."),
		callUnchecked("/api/preview_history", base.PermAdmin, state.PreviewHistory,
			"what a change of the retention settings would remove, without making it").
			withTraits(base.Unaudited),
		get("/api/disk_usage", base.PermRead, state.DiskUsage,
			"the disk space of finished runs by workspace, workflow and kind, and the largest runs").
			withQuery(apitype.ReadQuery{}),
		action("/api/release_uploads", base.PermAdminMesh, state.ReleaseUploads,
			"remove the uploaded files that no run uses, instead of keeping them for a day"),
		call("/api/delete_runs", base.PermAdmin, state.DeleteRuns,
			"delete finished runs with their values and logs").
			withNotes("The request is safe to repeat. Runs that cannot be deleted are listed in the response, and do not affect the others."),
		get("/topics/workspaces/{workspace}/concurrency", base.PermRead, state.Concurrency,
			"the concurrency limits, by name").
			withQuery(apitype.ReadQuery{}),
		action("/api/set_concurrency", base.PermOperate, state.SetConcurrency,
			"set how many executions may run concurrently under a named limit").
			withNotes("Either limit or rate is required."),
		actionUnchecked("/api/clear_concurrency", base.PermOperate, state.ClearConcurrency,
			"remove a limit that was set manually, so that the limit in the code applies again"),
		action("/api/forget_memory", base.PermOperate, monitoring.ForgetMemory,
			"discard the memory estimate of a task or workflow"),
		get("/topics/workspaces/{workspace}/state", base.PermRead, state.Variables,
			"the state that workflows keep between runs, by name").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/state/{name}", base.PermRead, state.Variable,
			"one state variable with its value and recent history").
			withQuery(apitype.ReadQuery{}),
		actionUnchecked("/api/set_state", base.PermOperate, state.SetVariable,
			"set a state variable").
			withTraits(base.StateBody).
			withNotes("The request is refused with the error code locked while a run holds the lock."),
		action("/api/delete_state", base.PermOperate, state.DeleteVariable,
			"delete the value of a state variable").
			withNotes("The request is refused with the error code locked while a run holds the lock."),
		getQuery("/api/once_keys", base.PermRead, state.OnceKeys,
			"the keys of effects that must not repeat (once=), in pages"),
		getQuery("/api/once_key", base.PermRead, state.OnceKey,
			"one key of once="),
		action("/api/forget_once", base.PermOperate, state.ForgetOnce,
			"forget a key of once=, so that the next call with it runs"),
		call("/api/undo_once", base.PermOperate, state.UndoOnce,
			"start a new generation of a once= key whose call has had no effect, or has been undone"),
		call("/api/record_once", base.PermOperate, state.RecordOnce,
			"set once= keys as succeeded or closed, unless their calls are running or have succeeded"),
		getQuery("/api/once_summary", base.PermRead, state.OnceSummary,
			"the number of once= keys with a prefix and an age, and their lifetime"),
		call("/api/forget_once_keys", base.PermOperate, state.ForgetOnceKeys,
			"forget once= keys by prefix and age, except running and unknown ones").
			withNotes("Take `before` from /api/once_summary. Keys that have changed since then are kept, so the request is safe to repeat."),
		action("/api/set_once_lifetime", base.PermAdmin, state.SetOnceLifetime,
			"set how long a workspace keeps its once= keys"),
		getQuery("/api/once_gaps", base.PermRead, state.OnceGaps,
			"the workspaces that may lack once= keys after a restore or recovery"),
		call("/api/release_once_keys", base.PermOperate, state.ReleaseOnceKeys,
			"let the once= calls run that are held after a restore or recovery"),
		get("/topics/workspaces/{workspace}/env", base.PermRead, deploy.Env,
			"the environment variables of a workspace by name, including inherited ones").
			withQuery(apitype.ReadQuery{}),
		call("/api/change_env", base.PermWorker, deploy.ChangeEnv,
			"set and delete environment variables of a workspace").
			withNotes("The change applies to new runs. A variable can select the code that runs, so this requires the worker role."),
		get("/topics/workspaces/{workspace}/secrets", base.PermRead, state.Secrets,
			"the secrets of a workspace by name, without their values").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/alerts", base.PermRead, automation.Alerts,
			"the alerts: who is notified when something goes wrong").
			withQuery(apitype.ReadQuery{}),
		actionUnchecked("/api/create_alert", base.PermAdmin, automation.CreateAlert,
			"create an alert that sends a notification when something goes wrong"),
		call("/api/test_alert", base.PermAdmin, automation.SendTestAlert,
			"send a test notification"),
		action("/api/mute_alert", base.PermAdmin, automation.MuteAlert,
			"drop the events of an alert for a time, or end that"),
		action("/api/delete_alert", base.PermAdmin, automation.DeleteAlert,
			"delete an alert"),
		actionUnchecked("/api/set_secret", base.PermOperate, state.SetSecret,
			"set a secret of a workspace"),
		actionUnchecked("/api/delete_secret", base.PermOperate, state.DeleteSecret,
			"delete a secret"),
		get("/topics/workspaces/{workspace}/sessions", base.PermRead, machines.Sessions,
			"the nodes and workers that serve the workspace, by session").
			withQuery(apitype.ReadQuery{}),
	}},
	{"Pools", []Route{
		get("/topics/workspaces/{workspace}/pools", base.PermRead, machines.Pools,
			"the pools by name, with their launches and hours").
			withQuery(apitype.ReadQuery{}),
		action("/api/disable_pool", base.PermSubmit, machines.DisablePool,
			"stop the launches of a pool, and cancel its pending jobs"),
		action("/api/enable_pool", base.PermSubmit, machines.EnablePool,
			"allow the launches of a pool, and end its backoff"),
		action("/api/remove_pool", base.PermWorker, machines.RemovePool,
			"remove a pool that has no launcher and no workers"),
		call("/api/sync_pool", base.PermWorker, machines.SyncPool,
			"register a pool, report its jobs, and get those to start and stop").
			withTraits(base.Unaudited).
			withNotes("This serves 'coflux pools run'."),
	}},
	{"Tokens", []Route{
		get("/topics/tokens", base.PermAdmin, access.Tokens,
			"the valid tokens").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/create_token", base.PermAdmin, access.CreateToken,
			"create a token for a user or a program"),
		action("/api/revoke_token", base.PermAdmin, access.RevokeToken,
			"revoke a token"),
		getQuery("/api/audit", base.PermAdminMesh, access.AuditLog,
			"the audit log: who did what, and through which node").
			withNotes("Each node records the changes that clients make through it, and the requests that it refuses because the client is not authorized."),
		call("/api/login", base.PermOpen, access.Login,
			"log a browser in with a token").
			withNotes("Sets a cookie with the token, which the browser sends with later requests and no web page can read."),
		postEmpty("/api/logout", base.PermOpen, access.Logout,
			"log a browser out"),
		get("/topics/issuers", base.PermAdminMesh, access.Issuers,
			"the OpenID providers whose tokens are accepted").
			withQuery(apitype.ReadQuery{}),
		action("/api/add_issuer", base.PermAdminMesh, access.AddIssuer,
			"accept the tokens of an OpenID provider").
			withNotes("Either audiences or clientId is required. The node fetches the provider's keys, unless the request includes them."),
		action("/api/remove_issuer", base.PermAdminMesh, access.RemoveIssuer,
			"revoke the access of everyone authenticated by a provider"),
		get("/api/logins", base.PermOpen, access.LoginProviders,
			"the providers with which users can log in to the web UI"),
		raw("GET", "/login/start", base.PermOpen, access.StartLogin,
			"redirect a browser to a provider's login page").
			withQuery(apitype.StartLoginQuery{}).withReply(Content("text/html")).
			withNotes("For browsers."),
		raw("GET", access.LoginCallbackPath, base.PermOpen, access.FinishLogin,
			"the callback to which the provider redirects the browser").
			withTraits(base.AuditedRead | base.AnyReferrer).
			withQuery(apitype.FinishLoginQuery{}).withReply(Content("text/html")).
			withNotes("For browsers. Sets a cookie, as a login with a token does, and redirects to the web UI."),
	}},
	{"Mesh", []Route{
		get("/api/nodes", base.PermRead, machines.Nodes,
			"the nodes of the mesh, as this node sees them"),
		get("/api/diagnostics", base.PermRead, machines.Diagnostics,
			"the readiness, certificate and last backup of each node, and the runs that are stuck"),
		get("/api/health", base.PermRead, machines.CheckHealth,
			"the results of the checks of 'coflux doctor'").
			withNotes("The status is 200 even if a check fails. For a load balancer, use /readyz."),
		get("/api/support", base.PermAdminMesh, machines.Support,
			"the settings and recent log of each node"),
		postEmpty("/api/rotate_secret", base.PermAdminMesh, machines.RotateSecret,
			"rotate the mesh secret, so that the old one no longer grants access").
			withReply(apitype.Rotated{}),
		callUnchecked("/api/create_join_token", base.PermAdminMesh, machines.CreateJoinToken,
			"create a token with which machines can join the mesh"),
		callUnchecked("/api/remove_node", base.PermAdminMesh, machines.RemoveNode,
			"remove a node from the mesh permanently, or report the progress of its removal"),
		action("/api/lose_node", base.PermOperateMesh, machines.LoseNode,
			"declare that the machine of an unreachable node is powered off, so that the mesh stops waiting for it"),
		action("/api/drain_node", base.PermOperateMesh, machines.DrainNode,
			"drain a node or worker, so that it gets no new work, or end the drain"),
		action("/api/set_lease", base.PermAdminMesh, machines.SetLease,
			"set the lease: how long an execution may be out of contact before it is abandoned"),
		action("/api/resume", base.PermOperateMesh, machines.Resume,
			"resume work in a mesh that was recovered or restored"),
		raw("GET", "/api/backup", base.PermAdminMesh, machines.Backup,
			"a backup of the whole mesh, as one file").
			withTraits(base.AuditedRead).
			withQuery(apitype.BackupQuery{}).withReply(Content("application/zstd")),
		postEmpty("/api/rotate_epoch", base.PermSuper, machines.Rotate,
			"does nothing; exists for scripts written for Coflux 0.11"),
		postEmpty("/api/rotate_logs", base.PermSuper, machines.Rotate,
			"does nothing; exists for scripts written for Coflux 0.11"),
	}},
	{"Health", []Route{
		get("/api/discover", base.PermRead, machines.Discover,
			"the versions of the node, and the caller's access"),
		get("/healthz", base.PermOpen, machines.Healthz,
			"whether the process is alive: always 200").
			withTraits(base.AnyHost),
		raw("GET", "/readyz", base.PermOpen, machines.Readyz,
			"whether the node can serve requests: 200 once a leader is known and the node has caught up, otherwise 503").
			withTraits(base.AnyHost).
			withReply(apitype.Readiness{}),
		raw("GET", "/ca.pem", base.PermOpen, machines.CaCertificate,
			"the CA certificate of the mesh").
			withTraits(base.AnyHost).
			withQuery(apitype.CertificateQuery{}).withReply(Content("application/x-pem-file")),
		raw("GET", "/debug/pprof/{name...}", base.PermAdminMesh, machines.Profile,
			"the Go profiles of this node, if it was started with --pprof").
			withReply(Content("application/octet-stream")),
	}},
	{"Workers", []Route{
		callUnchecked("/logs", base.PermWorker, monitoring.PostLogs,
			"store a worker's log lines").
			withTraits(base.Unaudited),
		callUnchecked("/metrics", base.PermWorker, monitoring.PostMetrics,
			"store a worker's metric points").
			withTraits(base.Unaudited),
		raw("GET", "/api/worker", base.PermWorker, machines.Worker,
			"attach an agent-only process over a WebSocket").
			withTraits(base.AuditedRead).
			withReply(Content("websocket")),
		call("/api/worker_secrets", base.PermWorker, deploy.WorkerSecrets,
			"the secrets with which a worker imports its modules").
			withNotes("The response contains their values, as the assignments of a worker do. Each request is audited."),
		call("/api/worker_code", base.PermWorker, deploy.WorkerCode,
			"the deployed code that a worker must serve").
			withTraits(base.Unaudited),
		actionUnchecked("/api/worker_died", base.PermWorker, machines.WorkerDied,
			"report that a worker has died, along with everything that it was running"),
		actionUnchecked("/api/hold_blobs", base.PermWorker, values.HoldBlobs,
			"protect blobs from garbage collection for an hour, until a row refers to them").
			withTraits(base.Unaudited | base.HoldsBlobs),
		action("/api/release_blobs", base.PermWorker, values.ReleaseBlobs,
			"end the protection of the blobs that were stored or held with some claims").
			withTraits(base.Unaudited),
	}},
}
