package api

import "github.com/coflux-mesh/coflux/node/apitype"

// section is a group of routes, and a chapter of the reference.
type section struct {
	title  string
	routes []route
}

// routes holds the routes of all sections.
var routes = func() (all []route) {
	for _, s := range sections {
		all = append(all, s.routes...)
	}
	return all
}()

// sections is the route table, which lists every HTTP endpoint. The OpenAPI document and the
// reference are generated from it, in this order.
var sections = []section{
	{"Runs", []route{
		callUnchecked("/api/submit_workflow", permSubmit, (*Server).submitWorkflow,
			"start a run").
			withNotes("Omitted options default to the workflow's registered options; null disables an option."),
		callUnchecked("/api/submit_workflows", permSubmit, (*Server).submitWorkflows,
			"start several runs, in order").
			withTraits(auditedItems).
			withNotes("Check each result: a refused submission does not stop the others. After a result with a status above 500, no later submission has a run in this response; send those again with the same request IDs."),
		get("/api/runs", permRead, (*Server).listRuns,
			"the runs of a workspace, newest first, filtered by status, workflow and time").
			withQuery(apitype.RunsQuery{}).
			withNotes("A run must match all filter parameters."),
		getQuery("/api/overview", permRead, (*Server).overview,
			"the runs of a workspace that have failed and not recovered, are in progress, or wait for an answer"),
		getQuery("/api/failures", permRead, (*Server).failures,
			"the failed runs that nobody has dealt with, grouped by workflow and error, and the unknown outcomes"),
		getQuery("/api/failure_group", permRead, (*Server).failureGroup,
			"the trend, the versions and the most frequent messages of a group of failures"),
		getQuery("/api/flow", permRead, (*Server).flow,
			"completions, failures, backlog and waiting time over 15 minutes, an hour, a day or a week"),
		callUnchecked("/api/change_runs", permSubmit, (*Server).changeRuns,
			"retry, dismiss, cancel or move all runs that match a filter").
			withNotes("A request without a cursor only counts the runs. Repeat it with the cursor of each reply until that is null. Any cursor can be used again, on any node, and no run is retried twice."),
		action("/api/dismiss_outcome", permSubmit, (*Server).dismissOutcome,
			"stop listing the unknown outcome of a step with restart=False"),
		get("/api/costs", permRead, (*Server).costs,
			"the resource usage of runs, by workflow, task, user, label or node").
			withQuery(apitype.CostsQuery{}),
		raw("GET", "/api/costs.csv", permRead, (*Server).costsCSV,
			"the resource usage of runs as a CSV file for spreadsheets").
			withQuery(apitype.CostsQuery{}).withReply(content("text/csv")),
		get("/api/usual", permRead, (*Server).typicalDurations,
			"how long the tasks of a workflow usually take").
			withQuery(apitype.UsualQuery{}),
		get("/api/days", permRead, (*Server).days,
			"the number of runs of each workflow on each recent day, by status").
			withQuery(apitype.DaysQuery{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}", permRead, (*Server).run,
			"a run with all its steps").
			withQuery(apitype.ReadQuery{}).withReply(apitype.RunDoc{}).withEvents(apitype.RunEventDoc{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}/steps", permRead, (*Server).steps,
			"a compact summary of the status of a run's steps").
			withQuery(apitype.ReadQuery{}).withReply(apitype.Steps{}).withEvents(apitype.Steps{}).
			withNotes("Use this for lists and timelines of runs with thousands of steps."),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}", permRead, (*Server).step,
			"one step of a run, with all its attempts").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/observations", permRead, (*Server).stepObservations,
			"the observations that a step of a durable run replays").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/values", permRead, (*Server).stepValues,
			"the values that a step needs to run on another machine").
			withTraits(readByPython).
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/await_run", permRead, (*Server).awaitRun,
			"wait until a run has finished"),
		getQuery("/api/await_stream", permRead, (*Server).awaitStream,
			"wait for the next stream that a task writes in a run").
			withNotes("Streams are in the order of their calls. Read each with read_stream, then ask again with its step and the next position."),
		getQuery("/api/read_stream", permRead, (*Server).readStream,
			"wait for the next items of a stream that a task writes").
			withNotes("The caller counts as a reader of the stream, so a task that is waiting for its readers continues."),
		getQuery("/topics/workspaces/{workspace}/streams/{stream}", permRead, (*Server).showStream,
			"the status of a stream, with its newest items").
			withNotes("This is for inspecting a stream: it returns at most 100 items, and the caller does not count as a reader."),
		callUnchecked("/api/await_runs", permRead, (*Server).awaitRuns,
			"wait until one of several runs has finished").
			withTraits(unaudited),
		call("/api/unmask_result", permWorker, (*Server).unmaskResult,
			"the result of a run or an execution, with its secrets instead of ***").
			withNotes("Each request is recorded in the audit log. Errors and the items of streams stay masked."),
		call("/api/cancel_execution", permSubmit, (*Server).cancelExecution,
			"cancel an execution and everything that it called"),
		call("/api/revoke_tasks", permSubmit, (*Server).revokeTasks,
			"revoke Celery tasks by their IDs").
			withNotes("Tasks that are waiting are cancelled, and so are tasks and retries with these IDs that would start in the next three hours."),
		call("/api/inspect_celery", permRead, (*Server).inspectCelery,
			"the workers, queues or unfinished tasks of a Celery application").
			withTraits(unaudited).
			withNotes("Repeat the request with next as its cursor, and add up the pages."),
		call("/api/purge_celery_queue", permSubmit, (*Server).purgeCeleryQueue,
			"cancel the Celery tasks that wait in a queue").
			withNotes("Repeat the request with next as its cursor. Tasks that are assigned or not yet due are kept."),
		call("/api/rerun_step", permSubmit, (*Server).rerunStep,
			"rerun a step"),
		call("/api/check_run", permSubmit, (*Server).checkRun,
			"replay a durable run with the current code, without starting a call or changing the run").
			withNotes("The request takes as long as the replay."),
		call("/api/move_run", permSubmit, (*Server).moveRun,
			"continue an unfinished durable run on the current code").
			withNotes("The run is not checked first."),
		callUnchecked("/api/repair_step", permSubmit, (*Server).repairStep,
			"set new arguments or a result for a step, and resume its workflow").
			withNotes("Setting arguments or a result requires the operate role. With neither, the run resumes with the current code. If successful steps would be rerun, the error is would_repeat."),
		getQuery("/topics/workspaces/{workspace}/queue", permRead, (*Server).queue,
			"the queued and running executions, by id"),
		getQuery("/api/queue_totals", permRead, (*Server).queueTotals,
			"the number of queued and running executions, by target and by queue"),
		getQuery("/api/why", permRead, (*Server).why,
			"what a run or a step is waiting for, and what would unblock it"),
		getQuery("/api/trace", permRead, (*Server).trace,
			"when an execution reached each of its stages on this node"),
	}},
	{"Workflows", []route{
		raw("GET", "/topics/workspaces/{workspace}/manifests", permRead, (*Server).manifests,
			"the registered workflows, by module and name").
			withQuery(apitype.ReadQuery{}).withReply(map[string]map[string]apitype.Definition{}),
		get("/topics/workspaces/{workspace}/modules", permRead, (*Server).modules,
			"the registered workflows with their unfinished runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows", permRead, (*Server).workflows,
			"the registered workflows, with the outcomes of their latest runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows/{module}/{target}", permRead, (*Server).workflow,
			"a workflow with its newest runs").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows/{module}/{target}/schedules", permRead, (*Server).workflowSchedules,
			"the number of schedules of a workflow, and the five that are due next").
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/search", permRead, (*Server).search,
			"find modules, workflows and tasks by name"),
		actionUnchecked("/api/register_manifests", permSubmit, (*Server).registerManifests,
			"register the workflows of modules, so that they can be submitted"),
		action("/api/archive_module", permSubmit, (*Server).archiveModule,
			"unregister the workflows of a module"),
	}},
	{"Webhooks", []route{
		get("/topics/workspaces/{workspace}/webhooks", permRead, (*Server).webhooks,
			"the webhooks with their latest calls, without their secrets").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/add_webhook", permOperate, (*Server).addWebhook,
			"create a webhook: a URL that starts a workflow when called"),
		actionUnchecked("/api/update_webhook", permOperate, (*Server).updateWebhook,
			"update the workflow and options of a webhook").
			withNotes("Omitted fields are unchanged, as are the URL and the secret."),
		callUnchecked("/api/renew_webhook", permOperate, (*Server).renewWebhook,
			"replace the secret of a webhook").
			withNotes("The old secret stops working immediately."),
		action("/api/pause_webhook", permOperate, (*Server).pauseWebhook,
			"pause a webhook, so that it refuses requests"),
		action("/api/resume_webhook", permOperate, (*Server).resumeWebhook,
			"resume a paused webhook"),
		action("/api/remove_webhook", permOperate, (*Server).removeWebhook,
			"remove a webhook").
			withNotes("Its runs continue."),
		raw("POST", hookPath+"{webhook}", permOpen, (*Server).callWebhook,
			"start the workflow of a webhook").
			withTraits(ownBodyLimit).
			withQuery(apitype.CallWebhookQuery{}).withBody(content("*/*")).withReply(apitype.WebhookResponse{}).
			withNotes("Requires the webhook's secret or a signature instead of a token. The body is JSON, a form or plain text. The status is 202 if the response does not include the outcome of the run. " +
				"With the sender slack or jira, the status is 200, and the response to a form from Slack is the result as a Slack message, or has no body."),
		raw("GET", hookPath+"{webhook}", permOpen, (*Server).checkWebhook,
			"check that a webhook exists, without starting a run").
			withQuery(apitype.CallWebhookQuery{}).withReply(apitype.WebhookResponse{}).
			withNotes("Some senders test a URL this way before they save it. It works for a webhook that sets sender, signature or deliveryId. The status is 405 for other webhooks, and for any request with a body, an Authorization header, or a query parameter other than the secret."),
	}},
	{"Deployments", []route{
		get("/topics/workspaces/{workspace}/deployments", permRead, (*Server).deployments,
			"the deployments of a workspace by name, with their versions and nodes").
			withQuery(apitype.ReadQuery{}),
		getQuery("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/source", permWorker, (*Server).stepSource,
			"a Python file at the deployed version that a step ran").
			withNotes("Source code can contain credentials, so this requires the worker role, and covers only .py files."),
		getQuery("/topics/workspaces/{workspace}/runs/{run}/code_changes", permWorker, (*Server).codeChanges,
			"the changes to the deployed Python files between two runs"),
		callUnchecked("/api/deploy", permWorker, (*Server).deploy,
			"deploy a new version of some modules to all nodes of a workspace").
			withTraits(importsCode).
			withNotes("The node that receives the request imports the modules first, so the request takes as long as the import. The version then becomes current, and the other nodes of the workspace import it too. " +
				"Anyone who deploys can run arbitrary code on the nodes, so this requires the worker role."),
		callUnchecked("/api/rollback", permWorker, (*Server).rollback,
			"roll back to an older version of a deployment").
			withTraits(importsCode).
			withNotes("The version gets a new number. The node that receives the request imports it first."),
		call("/api/move_started", permWorker, (*Server).moveStarted,
			"make the started runs on the versions that a rollback has passed use the restored code").
			withTraits(importsCode).
			withNotes("Repeat it with the cursor of each reply, until that is null. Any request can be repeated."),
		call("/api/preview_rollback", permWorker, (*Server).previewRollback,
			"what a rollback would do to schedules and triggers").
			withTraits(importsCode).
			withNotes("The node that receives the request imports the version. It changes nothing."),
		callUnchecked("/api/compare_automation", permRead, (*Server).compareAutomation,
			"what new code or variables have done to schedules and triggers").
			withTraits(unaudited).
			withNotes("Call it before the change, and again afterwards with the snapshot from the first response. It changes nothing. Its advice refers to the web UI."),
		action("/api/remove_deployment", permWorker, (*Server).removeDeployment,
			"remove a deployment with all its versions").
			withNotes("Its workflows are unregistered. The request is refused while unfinished executions need the deployment."),
	}},
	{"Notebooks and scripts", []route{
		call("/api/check_runtime", permWorker, (*Server).checkRuntime,
			"the nodes that can run code from a client").
			withTraits(unaudited).
			withNotes("The routes in this section serve the Python package. They run arbitrary code on the nodes, so they require the worker role."),
		call("/api/open_connection", permWorker, (*Server).openConnection,
			"start a run to which the client adds calls"),
		callUnchecked("/api/submit_calls", permWorker, (*Server).submitCalls,
			"add calls to the run of a connection, and keep the connection open").
			withTraits(unaudited).
			withNotes("Either all of the calls are accepted, or none. If the run has ended, the error is connection_closed."),
		callUnchecked("/api/await_calls", permWorker, (*Server).awaitCalls,
			"wait until one of several calls has finished").
			withTraits(unaudited),
		callUnchecked("/api/cancel_calls", permWorker, (*Server).cancelCalls,
			"cancel calls, and list those that are now cancelled"),
		action("/api/close_connection", permWorker, (*Server).closeConnection,
			"end the run of a connection").
			withNotes("Unfinished calls are cancelled."),
		call("/api/submit_code", permWorker, (*Server).submitCode,
			"start a run of a workflow whose code is in the request"),
	}},
	{"Triggers", []route{
		getQuery("/topics/workspaces/{workspace}/triggers", permRead, (*Server).triggers,
			"the triggers by name, with their sources and poll results").
			withNotes("Only the leader has the latest polls, so a stale response may lack them."),
		action("/api/pause_trigger", permSubmit, (*Server).pauseTrigger,
			"pause a trigger, so that it starts no runs"),
		action("/api/resume_trigger", permSubmit, (*Server).resumeTrigger,
			"resume a paused trigger"),
		action("/api/forget_trigger", permSubmit, (*Server).forgetTrigger,
			"clear the state of a trigger, so that it treats everything as new").
			withNotes("Trigger events that have not started a run yet are dropped."),
		actionUnchecked("/api/look_trigger", permSubmit, (*Server).pollTrigger,
			"poll a trigger now").
			withNotes("The response does not wait for the poll."),
		callUnchecked("/api/test_trigger", permSubmit, (*Server).testTrigger,
			"poll a trigger as a dry run, without starting any runs").
			withNotes("The request takes as long as the poll."),
	}},
	{"Schedules", []route{
		getQuery("/topics/workspaces/{workspace}/schedules", permRead, (*Server).schedules,
			"the schedules by name, with their next and latest runs"),
		actionUnchecked("/api/create_schedule", permSubmit, (*Server).createSchedule,
			"create a schedule that starts a workflow at fixed times").
			withNotes("The workflow must be registered. Set either cron or every to specify the times, or set each to create a backfill."),
		actionUnchecked("/api/update_schedule", permSubmit, (*Server).updateSchedule,
			"update the arguments, options or timing of a schedule").
			withNotes("Omitted fields are unchanged. A schedule that is declared in a module's code must be changed there."),
		callUnchecked("/api/set_schedule", permSubmit, (*Server).setSchedule,
			"create a schedule, or replace its workflow, arguments, options and timing").
			withNotes("Omitted fields get their defaults. An existing schedule keeps its pause and its history, and its next due time unless the timing changes."),
		action("/api/pause_schedule", permSubmit, (*Server).pauseSchedule,
			"pause a schedule, so that it starts no runs").
			withNotes("Due times that pass while it is paused are skipped."),
		action("/api/resume_schedule", permSubmit, (*Server).resumeSchedule,
			"resume a paused schedule"),
		action("/api/delete_schedule", permSubmit, (*Server).deleteSchedule,
			"delete a schedule").
			withNotes("Its runs continue."),
		call("/api/run_schedule", permSubmit, (*Server).runSchedule,
			"start a run of a schedule immediately").
			withNotes("For a backfill, it starts new runs for the values that have failed."),
		call("/api/backfill_schedule", permSubmit, (*Server).backfillSchedule,
			"run a schedule for its due times in a past range").
			withNotes("It creates a backfill with the schedule's current arguments, timing and calendar. Times whose run is queued or in progress are left out. The range can have up to 1000 due times."),
		getQuery("/api/schedule_runs", permRead, (*Server).scheduleRuns,
			"the runs of a schedule and its missing times, or the values of a backfill"),
		getQuery("/api/schedule_times", permRead, (*Server).scheduleTimes,
			"the next due times of a schedule"),
		getQuery("/topics/calendars", permRead, (*Server).calendars,
			"the calendars by name, with their holidays"),
		actionUnchecked("/api/set_calendar", permOperateMesh, (*Server).setCalendar,
			"create or change a calendar, which determines the days on which schedules run").
			withNotes("Omitted fields are unchanged. The next due times of its schedules are updated immediately."),
		action("/api/delete_calendar", permOperateMesh, (*Server).deleteCalendar,
			"delete a calendar that no schedule uses"),
		getQuery("/api/due_times", permRead, (*Server).dueTimes,
			"the due times of all schedules in the coming hours"),
	}},
	{"Questions", []route{
		getQuery("/topics/workspaces/{workspace}/inputs", permRead, (*Server).inputs,
			"the open questions that a run is waiting for, by id"),
		get("/topics/inputs/{input}", permRead, (*Server).input,
			"a question, and whether a run is waiting for the answer").
			withQuery(apitype.ReadQuery{}),
		call("/api/get_input", permRead, (*Server).getInput,
			"a question, and its answer if there is one").
			withTraits(unaudited),
		call("/api/respond_input", permSubmit, (*Server).respondInput,
			"answer a question"),
		call("/api/dismiss_input", permSubmit, (*Server).dismissInput,
			"decline to answer a question"),
	}},
	{"Events", []route{
		callUnchecked("/api/send_event", permSubmit, (*Server).sendEvent,
			"send an event to the oldest wait for its key").
			withNotes("If no run is waiting for the key, the event is kept for 7 days."),
		getQuery("/topics/workspaces/{workspace}/events", permRead, (*Server).listEvents,
			"the unconsumed events and the pending event waits"),
		action("/api/delete_event", permSubmit, (*Server).deleteEvent,
			"remove an unconsumed event"),
		call("/api/delete_events", permSubmit, (*Server).deleteEvents,
			"remove all unconsumed events with a key or a key prefix").
			withNotes("Events that are sent in the meantime are kept. If the request is interrupted, a retry with the same requestId removes the rest."),
	}},
	{"Logs and metrics", []route{
		raw("GET", "/logs", permRead, (*Server).logs,
			"the log lines of a run").
			withQuery(apitype.LogsQuery{}).withReply(apitype.LogPageDoc{}).withEvents([]apitype.LogEntryDoc{}),
		raw("GET", "/logs/text", permRead, (*Server).logText,
			"the log of a run as a text file").
			withQuery(apitype.LogTextQuery{}).withReply(content("text/plain")).
			withNotes("Each line includes its time (UTC), level and step. Color codes are removed."),
		raw("GET", "/metrics", permRead, (*Server).metrics,
			"Prometheus metrics or, with run or execution, the points that executions have recorded").
			withQuery(apitype.MetricsQuery{}).withReply(apitype.MetricPage{}).withEvents([]apitype.MetricPoint{}).
			withNotes("The Prometheus metrics cover the whole mesh, so they require a token for all workspaces."),
	}},
	{"Files and values", []route{
		get("/topics/asset/{asset}", permRead, (*Server).asset,
			"the files of an asset").
			withQuery(apitype.ReadQuery{}),
		raw("GET", "/blobs/{key...}", permRead, (*Server).getBlob,
			"the content of a blob").
			withQuery(apitype.BlobQuery{}).withReply(content("application/octet-stream")).
			withNotes("The key may also be the joinedKey of a fragment. The reply is then a pickle that includes the fragment's parts, such as the data of its arrays. If you request a document with the header `Coflux-Joined-Keys: true`, its blobKeys may be such keys, and the node need not store complete copies."),
		raw("HEAD", "/blobs/{key...}", permRead, (*Server).headBlob,
			"whether a blob exists").
			withReply(content("")),
		raw("PUT", "/blobs/{key...}", permSubmit, (*Server).putBlob,
			"store a blob; its key is the SHA-256 of its content").
			withTraits(unaudited).
			withQuery(apitype.PutBlobQuery{}).withBody(content("application/octet-stream")),
		get("/api/value_formats", permRead, (*Server).valueFormats,
			"the formats in which a Python client may send values"),
		raw("PUT", "/api/upload_file", permDesk, (*Server).uploadFile,
			"upload a file for use as an argument").
			withTraits(claimsBlobs).
			withQuery(apitype.UploadFileQuery{}).withBody(content("application/octet-stream")).withReply(apitype.File{}).
			withNotes("The reply is the JSON argument for a parameter that is annotated with File. A file can be at most 5 GiB, and is kept for a day unless a run uses it."),
	}},
	{"The desk", []route{
		get("/api/desk", permDesk, (*Server).desk,
			"the workflows that the caller may start at the desk, and the runs that the caller started there").
			withQuery(apitype.ReadQuery{}).
			withNotes("The roles desk:GROUP and link:MODULE/NAME allow only the requests in this section and upload_file. The submit role allows them for all workflows."),
		callUnchecked("/api/desk/start", permDesk, (*Server).startAtDesk,
			"start a run that belongs to the caller"),
		getQuery("/api/desk/run", permDesk, (*Server).deskRun,
			"the status of one of the caller's runs, with its arguments and result"),
		raw("GET", "/api/desk/file", permDesk, (*Server).deskFile,
			"a file in the arguments or result of one of the caller's runs").
			withTraits(opensDesk).
			withQuery(apitype.DeskFileQuery{}).withReply(content("application/octet-stream")),
		action("/api/desk/stop", permDesk, (*Server).stopAtDesk,
			"cancel one of the caller's runs"),
		actionUnchecked("/api/desk/mail", permDesk, (*Server).requestMail,
			"send an email when one of the caller's runs has ended").
			withNotes("At most one email is sent per run."),
		call("/api/open_link", permOpen, (*Server).openLink,
			"store a desk link in a browser"),
	}},
	{"Workspaces", []route{
		get("/topics/workspaces", permRead, (*Server).workspaces,
			"the workspaces, by id").
			withQuery(apitype.ReadQuery{}),
		call("/api/create_workspace", permSubmit, (*Server).createWorkspace,
			"create a workspace"),
		actionUnchecked("/api/update_workspace", permOperate, (*Server).updateWorkspace,
			"rename a workspace, or change its base"),
		action("/api/pause_workspace", permOperate, (*Server).pauseWorkspace,
			"pause a workspace: nothing new starts, but running work continues"),
		action("/api/resume_workspace", permOperate, (*Server).resumeWorkspace,
			"resume a paused workspace"),
		action("/api/archive_workspace", permOperate, (*Server).archiveWorkspace,
			"archive a workspace permanently"),
		get("/api/history", permRead, (*Server).history,
			"the number of archived runs and their retention settings").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/set_history", permAdmin, (*Server).setHistory,
			"change when finished runs are archived, and how long they are kept").
			withNotes("At least one setting is required."),
		callUnchecked("/api/preview_history", permAdmin, (*Server).previewHistory,
			"what keepDisk and keepValuesMs would remove, without changing them").
			withTraits(unaudited),
		get("/api/disk_usage", permRead, (*Server).diskUsage,
			"the disk space of finished runs by workspace, workflow and kind, and the largest runs").
			withQuery(apitype.ReadQuery{}),
		action("/api/release_uploads", permAdminMesh, (*Server).releaseUploads,
			"remove the uploaded files that no run uses, instead of keeping them for a day"),
		call("/api/delete_runs", permAdmin, (*Server).deleteRuns,
			"delete finished runs with their values and logs").
			withNotes("The request is safe to repeat. Runs that cannot be deleted are listed in the response, and do not affect the others."),
		get("/topics/workspaces/{workspace}/concurrency", permRead, (*Server).concurrency,
			"the concurrency limits, by name").
			withQuery(apitype.ReadQuery{}),
		action("/api/set_concurrency", permOperate, (*Server).setConcurrency,
			"set how many executions may run concurrently under a named limit").
			withNotes("Either limit or rate is required."),
		actionUnchecked("/api/clear_concurrency", permOperate, (*Server).clearConcurrency,
			"remove a limit that was set manually, so that the limit in the code applies again"),
		action("/api/forget_memory", permOperate, (*Server).forgetMemory,
			"discard the memory estimate of a task or workflow"),
		get("/topics/workspaces/{workspace}/state", permRead, (*Server).variables,
			"the state that workflows keep between runs, by name").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/state/{name}", permRead, (*Server).variable,
			"one state variable with its value and recent history").
			withQuery(apitype.ReadQuery{}),
		actionUnchecked("/api/set_state", permOperate, (*Server).setVariable,
			"set a state variable").
			withTraits(stateBody).
			withNotes("The request is refused with the error code locked while a run holds the lock."),
		action("/api/delete_state", permOperate, (*Server).deleteVariable,
			"delete the value of a state variable").
			withNotes("The request is refused with the error code locked while a run holds the lock."),
		getQuery("/api/once_keys", permRead, (*Server).onceKeys,
			"the keys of effects that must not repeat (once=), in pages"),
		getQuery("/api/once_key", permRead, (*Server).onceKey,
			"one key of once="),
		action("/api/forget_once", permOperate, (*Server).forgetOnce,
			"forget a key of once=, so that the next call with it runs"),
		call("/api/undo_once", permOperate, (*Server).undoOnce,
			"start a new generation of a once= key whose call has had no effect, or has been undone"),
		call("/api/record_once", permOperate, (*Server).recordOnce,
			"set once= keys as succeeded or closed, unless their calls are running or have succeeded"),
		getQuery("/api/once_summary", permRead, (*Server).onceSummary,
			"the number of once= keys with a prefix and an age, and their lifetime"),
		call("/api/forget_once_keys", permOperate, (*Server).forgetOnceKeys,
			"forget once= keys by prefix and age, except running and unknown ones").
			withNotes("Take `before` from /api/once_summary. Keys that have changed since then are kept, so the request is safe to repeat."),
		action("/api/set_once_lifetime", permAdmin, (*Server).setOnceLifetime,
			"set how long a workspace keeps its once= keys"),
		getQuery("/api/once_gaps", permRead, (*Server).onceGaps,
			"the workspaces that may lack once= keys after a restore or recovery"),
		call("/api/release_once_keys", permOperate, (*Server).releaseOnceKeys,
			"let the once= calls run that are held after a restore or recovery"),
		get("/topics/workspaces/{workspace}/env", permRead, (*Server).env,
			"the environment variables of a workspace by name, including inherited ones").
			withQuery(apitype.ReadQuery{}),
		call("/api/change_env", permWorker, (*Server).changeEnv,
			"set and delete environment variables of a workspace").
			withNotes("The change applies to new runs. A variable can select the code that runs, so this requires the worker role."),
		get("/topics/workspaces/{workspace}/secrets", permRead, (*Server).secrets,
			"the secrets of a workspace by name, without their values").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/alerts", permRead, (*Server).alerts,
			"the alerts: who is notified when something goes wrong").
			withQuery(apitype.ReadQuery{}),
		actionUnchecked("/api/create_alert", permAdmin, (*Server).createAlert,
			"create an alert that sends a notification when something goes wrong"),
		call("/api/test_alert", permAdmin, (*Server).testAlert,
			"send a test notification"),
		action("/api/mute_alert", permAdmin, (*Server).muteAlert,
			"drop the events of an alert for a time, or end that"),
		action("/api/delete_alert", permAdmin, (*Server).deleteAlert,
			"delete an alert"),
		actionUnchecked("/api/set_secret", permOperate, (*Server).setSecret,
			"set a secret of a workspace"),
		actionUnchecked("/api/delete_secret", permOperate, (*Server).deleteSecret,
			"delete a secret"),
		get("/topics/workspaces/{workspace}/sessions", permRead, (*Server).sessions,
			"the nodes and workers that serve the workspace, by session").
			withQuery(apitype.ReadQuery{}),
	}},
	{"Pools", []route{
		get("/topics/workspaces/{workspace}/pools", permRead, (*Server).pools,
			"the pools by name, with their launches and hours").
			withQuery(apitype.ReadQuery{}),
		action("/api/disable_pool", permSubmit, (*Server).disablePool,
			"stop the launches of a pool, and cancel its pending jobs"),
		action("/api/enable_pool", permSubmit, (*Server).enablePool,
			"allow the launches of a pool, and end its backoff"),
		action("/api/remove_pool", permWorker, (*Server).removePool,
			"remove a pool that has no launcher and no workers"),
		call("/api/sync_pool", permWorker, (*Server).syncPool,
			"register a pool, report its jobs, and get those to start and stop").
			withTraits(unaudited).
			withNotes("This serves 'coflux pools run'."),
	}},
	{"Tokens", []route{
		get("/topics/tokens", permAdmin, (*Server).tokens,
			"the valid tokens").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/create_token", permAdmin, (*Server).createToken,
			"create a token for a user or a program"),
		action("/api/revoke_token", permAdmin, (*Server).revokeToken,
			"revoke a token"),
		getQuery("/api/audit", permAdminMesh, (*Server).auditLog,
			"the audit log: who did what, and through which node").
			withNotes("Each node records the changes that clients make through it, and the requests that it refuses because the client is not authorized."),
		call("/api/login", permOpen, (*Server).login,
			"log a browser in with a token").
			withNotes("Sets a cookie with the token, which the browser sends with later requests and no web page can read."),
		raw("POST", "/api/logout", permOpen, (*Server).logout,
			"log a browser out"),
		get("/topics/issuers", permAdminMesh, (*Server).issuers,
			"the OpenID providers whose tokens are accepted").
			withQuery(apitype.ReadQuery{}),
		action("/api/add_issuer", permAdminMesh, (*Server).addIssuer,
			"accept the tokens of an OpenID provider").
			withNotes("Either audiences or clientId is required. The node fetches the provider's keys, unless the request includes them."),
		action("/api/remove_issuer", permAdminMesh, (*Server).removeIssuer,
			"revoke the access of everyone authenticated by a provider"),
		get("/api/logins", permOpen, (*Server).loginProviders,
			"the providers with which users can log in to the web UI"),
		raw("GET", "/login/start", permOpen, (*Server).startLogin,
			"redirect a browser to a provider's login page").
			withQuery(apitype.StartLoginQuery{}).withReply(content("text/html")).
			withNotes("For browsers."),
		raw("GET", loginCallbackPath, permOpen, (*Server).finishLogin,
			"the callback to which the provider redirects the browser").
			withTraits(auditedRead | anyReferrer).
			withQuery(apitype.FinishLoginQuery{}).withReply(content("text/html")).
			withNotes("For browsers. Sets a cookie, as a login with a token does, and redirects to the web UI."),
	}},
	{"Mesh", []route{
		get("/api/nodes", permRead, (*Server).nodes,
			"the nodes of the mesh, as this node sees them"),
		get("/api/diagnostics", permRead, (*Server).diagnostics,
			"the readiness, certificate and last backup of each node, and the runs that are stuck"),
		get("/api/health", permRead, (*Server).checkHealth,
			"the results of the checks of 'coflux doctor'").
			withNotes("The status is 200 even if a check fails. For a load balancer, use /readyz."),
		get("/api/support", permAdminMesh, (*Server).support,
			"the settings and recent log of each node"),
		raw("POST", "/api/rotate_secret", permAdminMesh, (*Server).rotateSecret,
			"rotate the mesh secret, so that the old one no longer grants access").
			withReply(apitype.Rotated{}),
		callUnchecked("/api/create_join_token", permAdminMesh, (*Server).createJoinToken,
			"create a token with which machines can join the mesh"),
		callUnchecked("/api/remove_node", permAdminMesh, (*Server).removeNode,
			"remove a node from the mesh permanently, or report the progress of its removal"),
		action("/api/lose_node", permOperateMesh, (*Server).loseNode,
			"declare that the machine of an unreachable node is powered off, so that the mesh stops waiting for it"),
		action("/api/drain_node", permOperateMesh, (*Server).drainNode,
			"drain a node or worker, so that it gets no new work, or end the drain"),
		action("/api/set_lease", permAdminMesh, (*Server).setLease,
			"set the lease: how long an execution may be out of contact before it is abandoned"),
		action("/api/resume", permOperateMesh, (*Server).resume,
			"resume work in a mesh that was recovered or restored"),
		raw("GET", "/api/backup", permAdminMesh, (*Server).backup,
			"a backup of the whole mesh, as one file").
			withTraits(auditedRead).
			withQuery(apitype.BackupQuery{}).withReply(content("application/zstd")),
		raw("POST", "/api/rotate_epoch", permSuper, (*Server).rotate,
			"does nothing; exists for scripts written for Coflux 0.11"),
		raw("POST", "/api/rotate_logs", permSuper, (*Server).rotate,
			"does nothing; exists for scripts written for Coflux 0.11"),
	}},
	{"Health", []route{
		get("/api/discover", permRead, (*Server).discover,
			"the versions of the node, and the caller's access"),
		get("/healthz", permOpen, (*Server).healthz,
			"whether the process is alive: always 200").
			withTraits(anyHost),
		raw("GET", "/readyz", permOpen, (*Server).readyz,
			"whether the node can serve requests: 200 once a leader is known and the node has caught up, otherwise 503").
			withTraits(anyHost).
			withReply(apitype.Readiness{}),
		raw("GET", "/ca.pem", permOpen, (*Server).caCertificate,
			"the CA certificate of the mesh").
			withTraits(anyHost).
			withQuery(apitype.CertificateQuery{}).withReply(content("application/x-pem-file")),
		raw("GET", "/debug/pprof/{name...}", permAdminMesh, (*Server).profile,
			"the Go profiles of this node, if it was started with --pprof").
			withReply(content("application/octet-stream")),
	}},
	{"Workers", []route{
		callUnchecked("/logs", permWorker, (*Server).postLogs,
			"store a worker's log lines").
			withTraits(unaudited),
		callUnchecked("/metrics", permWorker, (*Server).postMetrics,
			"store a worker's metric points").
			withTraits(unaudited),
		raw("GET", "/api/worker", permWorker, (*Server).worker,
			"attach an agent-only process over a WebSocket").
			withTraits(auditedRead).
			withReply(content("websocket")),
		call("/api/worker_secrets", permWorker, (*Server).workerSecrets,
			"the secrets with which a worker imports its modules").
			withNotes("The response contains their values, as the assignments of a worker do. Each request is audited."),
		call("/api/worker_code", permWorker, (*Server).workerCode,
			"the deployed code that a worker must serve").
			withTraits(unaudited),
		actionUnchecked("/api/worker_died", permWorker, (*Server).workerDied,
			"report that a worker has died, along with everything that it was running"),
		actionUnchecked("/api/hold_blobs", permWorker, (*Server).holdBlobs,
			"protect blobs from garbage collection for an hour, until a row refers to them").
			withTraits(unaudited | holdsBlobs),
		action("/api/release_blobs", permWorker, (*Server).releaseBlobs,
			"end the protection of the blobs that were stored or held with some claims").
			withTraits(unaudited),
	}},
}
