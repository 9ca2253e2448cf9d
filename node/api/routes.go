package api

import "github.com/coflux-mesh/coflux/node/apitype"

// section is a group of routes, and a chapter of the reference.
type section struct {
	title  string
	routes []route
}

// routes are the rows of all sections.
var routes = func() (all []route) {
	for _, s := range sections {
		all = append(all, s.routes...)
	}
	return all
}()

// sections is the table of routes: all that can be requested over HTTP. The OpenAPI document and
// the reference are generated from it, in this order.
var sections = []section{
	{"Runs", []route{
		callUnchecked("/api/submit_workflow", permSubmit, (*Server).submitWorkflow,
			"start a run").
			withNotes("Options that are left out are those with which the workflow is registered; null turns one off."),
		get("/api/runs", permRead, (*Server).listRuns,
			"the runs of a workspace, the newest first, by state, workflow and time").
			withQuery(apitype.RunsQuery{}).
			withNotes("All parameters that select runs hold together."),
		get("/api/costs", permRead, (*Server).costs,
			"what runs have used, by workflow, task, person, label or node").
			withQuery(apitype.CostsQuery{}),
		raw("GET", "/api/costs.csv", permRead, (*Server).costsFile,
			"the same as a file for spreadsheets").
			withQuery(apitype.CostsQuery{}).withReply(content("text/csv")),
		get("/api/usual", permRead, (*Server).usual,
			"how long the tasks of a workflow usually take").
			withQuery(apitype.UsualQuery{}),
		get("/api/days", permRead, (*Server).days,
			"how many runs of each workflow there were on each of the last days, by state").
			withQuery(apitype.DaysQuery{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}", permRead, (*Server).run,
			"a run with all its steps").
			withQuery(apitype.ReadQuery{}).withReply(runDoc{}).withEvents(runEvent{}),
		raw("GET", "/topics/workspaces/{workspace}/runs/{run}/steps", permRead, (*Server).steps,
			"how the steps of a run stand, in short").
			withQuery(apitype.ReadQuery{}).withReply(stepsDoc{}).withEvents(stepsDoc{}).
			withNotes("This is for lists and timelines of runs with thousands of steps."),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}", permRead, (*Server).step,
			"one step of a run, with all its attempts").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/observations", permRead, (*Server).stepObservations,
			"what a step of a durable run replays").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/runs/{run}/steps/{step}/values", permRead, (*Server).stepValues,
			"what a step needs to run on another machine").
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/await_run", permRead, (*Server).awaitRun,
			"wait until a run is over"),
		getQuery("/api/read_stream", permRead, (*Server).readStream,
			"wait for the next items of a stream that a task writes").
			withNotes("Who asks counts as a reader of the stream. So a task that waits for its readers goes on."),
		getQuery("/topics/workspaces/{workspace}/streams/{stream}", permRead, (*Server).showStream,
			"how a stream stands, with its newest items").
			withNotes("This is for people who look at it: it has at most 100 items, and who asks does not count as a reader."),
		callUnchecked("/api/await_runs", permRead, (*Server).awaitRuns,
			"wait until one of several runs is over"),
		call("/api/cancel_execution", permSubmit, (*Server).cancelExecution,
			"cancel an execution, with all that it has called"),
		call("/api/rerun_step", permSubmit, (*Server).rerunStep,
			"run a step again"),
		callUnchecked("/api/repair_step", permSubmit, (*Server).repairStep,
			"give a step other arguments or a result, and let its workflow go on").
			withNotes("Arguments and results need the role operate. With neither, the run goes on with the current code. If steps that have succeeded would run again, the error is would_repeat."),
		getQuery("/topics/workspaces/{workspace}/queue", permRead, (*Server).queue,
			"the executions that wait or run, by id"),
		getQuery("/api/why", permRead, (*Server).why,
			"what a run or a step waits for, and what would free it"),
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
			"the registered workflows, with how their latest runs went").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/workflows/{module}/{target}", permRead, (*Server).workflow,
			"a workflow with its newest runs").
			withQuery(apitype.ReadQuery{}),
		getQuery("/api/search", permRead, (*Server).search,
			"find modules, workflows and tasks by their names"),
		actionUnchecked("/api/register_manifests", permSubmit, (*Server).registerManifests,
			"register the workflows of modules, so that they can be submitted"),
		action("/api/archive_module", permSubmit, (*Server).archiveModule,
			"forget the workflows of a module"),
	}},
	{"Webhooks", []route{
		get("/topics/workspaces/{workspace}/webhooks", permRead, (*Server).webhooks,
			"the webhooks with their latest calls, without their secrets").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/add_webhook", permOperate, (*Server).addWebhook,
			"give a workflow an address at which a request starts it"),
		actionUnchecked("/api/update_webhook", permOperate, (*Server).updateWebhook,
			"change what a webhook starts, and how").
			withNotes("What is left out stays as it is, and so do the address and the secret."),
		callUnchecked("/api/renew_webhook", permOperate, (*Server).renewWebhook,
			"give a webhook a new secret").
			withNotes("The old one ends at once."),
		action("/api/pause_webhook", permOperate, (*Server).pauseWebhook,
			"have a webhook refuse requests"),
		action("/api/resume_webhook", permOperate, (*Server).resumeWebhook,
			"end the pause of a webhook"),
		action("/api/remove_webhook", permOperate, (*Server).removeWebhook,
			"remove a webhook").
			withNotes("Its runs go on."),
		raw("POST", hookPath+"{webhook}", permOpen, (*Server).callWebhook,
			"start the workflow of a webhook").
			withQuery(apitype.CallWebhookQuery{}).withBody(content("*/*")).withReply(calledDoc{}).
			withNotes("It needs the secret of the webhook or a signature, and no token. The body is JSON, a form or a text. The status is 202 if the answer does not have the end of the run. " +
				"With the sender slack or jira it is 200, and a form from Slack is answered with the result as a Slack message, or with no body."),
		raw("GET", hookPath+"{webhook}", permOpen, (*Server).checkWebhook,
			"check that a webhook exists, without starting a run").
			withQuery(apitype.CallWebhookQuery{}).withReply(calledDoc{}).
			withNotes("Some senders test a URL this way before they save it. It works for a webhook with sender, signature or deliveryId. For others it gets 405, as does a request with a body, the header Authorization, or another query than the secret."),
	}},
	{"Deployments", []route{
		get("/topics/workspaces/{workspace}/deployments", permRead, (*Server).deployments,
			"the deployments of a workspace by name, with their versions and nodes").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/deploy", permWorker, (*Server).deploy,
			"have all nodes of a workspace run a new version of some modules").
			withNotes("The node that is asked imports the modules first, so this takes as long as that. Then the version is the current one, and the other nodes of the workspace import it, too. " +
				"Who deploys can run any code on the nodes, so this needs the role worker."),
		callUnchecked("/api/rollback", permWorker, (*Server).rollback,
			"go back to an older version of a deployment").
			withNotes("It gets a new number. The node that is asked imports it first."),
		action("/api/remove_deployment", permWorker, (*Server).removeDeployment,
			"remove a deployment with all its versions").
			withNotes("Its workflows are not registered any more. This is refused while unfinished executions need it."),
	}},
	{"Triggers", []route{
		getQuery("/topics/workspaces/{workspace}/triggers", permRead, (*Server).triggers,
			"the triggers by name: what they watch, and what they have found").
			withNotes("Only the leader knows the latest looks: a stale answer may be without them."),
		action("/api/pause_trigger", permSubmit, (*Server).pauseTrigger,
			"pause a trigger, so that it starts nothing"),
		action("/api/resume_trigger", permSubmit, (*Server).resumeTrigger,
			"end the pause of a trigger"),
		action("/api/forget_trigger", permSubmit, (*Server).forgetTrigger,
			"empty the memory of a trigger, so that everything is new to it").
			withNotes("What it has found and not started yet is dropped."),
		actionUnchecked("/api/look_trigger", permSubmit, (*Server).pollTrigger,
			"have a trigger look now").
			withNotes("The answer does not wait for the look."),
		callUnchecked("/api/test_trigger", permSubmit, (*Server).testTrigger,
			"what a trigger would find now; it starts nothing").
			withNotes("The answer takes as long as the look."),
	}},
	{"Schedules", []route{
		getQuery("/topics/workspaces/{workspace}/schedules", permRead, (*Server).schedules,
			"the schedules by name, with their next and latest runs"),
		actionUnchecked("/api/create_schedule", permSubmit, (*Server).createSchedule,
			"start a workflow again and again, at fixed times").
			withNotes("The workflow must be registered. Either cron or every says when, or each makes it a backfill."),
		actionUnchecked("/api/update_schedule", permSubmit, (*Server).updateSchedule,
			"change what a schedule starts, and when").
			withNotes("What is left out stays as it is. A schedule in the code of a module is changed there."),
		action("/api/pause_schedule", permSubmit, (*Server).pauseSchedule,
			"pause a schedule, so that it starts nothing").
			withNotes("Due times that come meanwhile are skipped."),
		action("/api/resume_schedule", permSubmit, (*Server).resumeSchedule,
			"end the pause of a schedule"),
		action("/api/delete_schedule", permSubmit, (*Server).deleteSchedule,
			"delete a schedule").
			withNotes("Its runs go on."),
		call("/api/run_schedule", permSubmit, (*Server).runSchedule,
			"start a run of a schedule at once"),
		getQuery("/api/schedule_times", permRead, (*Server).scheduleTimes,
			"the next due times of a schedule"),
		getQuery("/topics/calendars", permRead, (*Server).calendars,
			"the calendars by name, with their holidays"),
		actionUnchecked("/api/set_calendar", permOperateMesh, (*Server).setCalendar,
			"make or change a calendar, which says on which days schedules run").
			withNotes("What is left out stays as it is. The next due times of its schedules move at once."),
		action("/api/delete_calendar", permOperateMesh, (*Server).deleteCalendar,
			"delete a calendar that no schedule names"),
		getQuery("/api/due_times", permRead, (*Server).dueTimes,
			"when all schedules are due in the next hours"),
	}},
	{"Questions", []route{
		get("/topics/workspaces/{workspace}/inputs", permRead, (*Server).inputs,
			"the open questions that a run waits for, by id").
			withQuery(apitype.ReadQuery{}),
		get("/topics/inputs/{input}", permRead, (*Server).input,
			"a question, and whether a run waits for the answer").
			withQuery(apitype.ReadQuery{}),
		call("/api/get_input", permRead, (*Server).getInput,
			"a question, and its answer if there is one"),
		call("/api/respond_input", permSubmit, (*Server).respondInput,
			"answer a question"),
		call("/api/dismiss_input", permSubmit, (*Server).dismissInput,
			"decline to answer a question"),
	}},
	{"Logs and metrics", []route{
		raw("GET", "/logs", permRead, (*Server).logs,
			"the log lines of a run").
			withQuery(apitype.LogsQuery{}).withReply(logsPage{}).withEvents([]logEntry{}),
		raw("GET", "/logs/text", permRead, (*Server).logText,
			"the log of a run as a text file").
			withQuery(apitype.LogTextQuery{}).withReply(content("text/plain")).
			withNotes("Each line has its time (UTC), its level, and its step. Codes that colour text are left out."),
		raw("GET", "/metrics", permRead, (*Server).metrics,
			"what Prometheus reads; with run or execution, the points that executions have recorded").
			withQuery(apitype.MetricsQuery{}).withReply(apitype.MetricPage{}).withEvents([]apitype.MetricPoint{}).
			withNotes("What Prometheus reads is about the whole mesh, so a token has to be for all workspaces."),
	}},
	{"Files and values", []route{
		get("/topics/asset/{asset}", permRead, (*Server).asset,
			"the files of an asset").
			withQuery(apitype.ReadQuery{}),
		raw("GET", "/blobs/{key...}", permRead, (*Server).getBlob,
			"the content of a blob").
			withQuery(apitype.BlobQuery{}).withReply(content("application/octet-stream")),
		raw("HEAD", "/blobs/{key...}", permRead, (*Server).headBlob,
			"whether a blob exists").
			withReply(content("")),
		raw("PUT", "/blobs/{key...}", permSubmit, (*Server).putBlob,
			"store a blob; its key is the SHA-256 of its content").
			withBody(content("application/octet-stream")),
		raw("PUT", "/api/upload_file", permDesk, (*Server).uploadFile,
			"store a file, so that it can be an argument").
			withQuery(apitype.UploadFileQuery{}).withBody(content("application/octet-stream")).withReply(apitype.File{}).
			withNotes("The reply is the JSON argument for a parameter that is annotated with File. A file has at most 5 GiB, and is kept for a day unless a run takes it."),
	}},
	{"The desk", []route{
		get("/api/desk", permDesk, (*Server).desk,
			"what the caller may start at the desk, and has started there").
			withQuery(apitype.ReadQuery{}).
			withNotes("The roles desk:GROUP and link:MODULE/NAME allow the requests of this chapter and upload_file, and no others. The role submit allows them for all workflows."),
		callUnchecked("/api/desk/start", permDesk, (*Server).startAtDesk,
			"start a run that belongs to the caller"),
		get("/api/desk/run", permDesk, (*Server).deskRun,
			"how a run of the caller stands, with its arguments and its result").
			withQuery(apitype.DeskRunRequest{}),
		raw("GET", "/api/desk/file", permDesk, (*Server).deskFile,
			"a file in the arguments or the result of a run of the caller").
			withQuery(apitype.DeskFileQuery{}).withReply(content("application/octet-stream")),
		action("/api/desk/stop", permDesk, (*Server).stopAtDesk,
			"cancel a run of the caller"),
		actionUnchecked("/api/desk/mail", permDesk, (*Server).requestMail,
			"send a mail when a run of the caller has ended").
			withNotes("A run has one mail at most."),
		call("/api/open_link", permOpen, (*Server).openLink,
			"have a browser remember a link to the desk"),
	}},
	{"Workspaces", []route{
		get("/topics/workspaces", permRead, (*Server).workspaces,
			"the workspaces, by id").
			withQuery(apitype.ReadQuery{}),
		call("/api/create_workspace", permSubmit, (*Server).createWorkspace,
			"create a workspace"),
		actionUnchecked("/api/update_workspace", permOperate, (*Server).updateWorkspace,
			"rename a workspace, or change what it is based on"),
		action("/api/pause_workspace", permOperate, (*Server).pauseWorkspace,
			"start nothing new in a workspace; running work goes on"),
		action("/api/resume_workspace", permOperate, (*Server).resumeWorkspace,
			"end a pause"),
		action("/api/archive_workspace", permOperate, (*Server).archiveWorkspace,
			"end a workspace for good"),
		get("/api/history", permRead, (*Server).history,
			"how many finished runs are archived, and how long they are kept").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/set_history", permAdmin, (*Server).setHistory,
			"change when finished runs are archived, and how long they are kept").
			withNotes("At least one of the last four fields is needed."),
		get("/topics/workspaces/{workspace}/concurrency", permRead, (*Server).concurrency,
			"how many executions may run at once, by the names that they need").
			withQuery(apitype.ReadQuery{}),
		action("/api/set_concurrency", permOperate, (*Server).setConcurrency,
			"set how many executions that need a name may run at once").
			withNotes("Either limit or rate is needed."),
		actionUnchecked("/api/clear_concurrency", permOperate, (*Server).clearConcurrency,
			"remove a limit that was set, so that the one in the code counts again"),
		get("/topics/workspaces/{workspace}/secrets", permRead, (*Server).secrets,
			"the secrets of a workspace by name, without their values").
			withQuery(apitype.ReadQuery{}),
		get("/topics/workspaces/{workspace}/alerts", permRead, (*Server).alerts,
			"who is told when something goes wrong").
			withQuery(apitype.ReadQuery{}),
		actionUnchecked("/api/create_alert", permAdmin, (*Server).createAlert,
			"tell people when something goes wrong"),
		call("/api/test_alert", permAdmin, (*Server).testAlert,
			"send a notice that says that it is a test"),
		action("/api/delete_alert", permAdmin, (*Server).deleteAlert,
			"delete an alert"),
		actionUnchecked("/api/set_secret", permOperate, (*Server).setSecret,
			"set a secret of a workspace"),
		actionUnchecked("/api/delete_secret", permOperate, (*Server).deleteSecret,
			"forget a secret"),
		get("/topics/workspaces/{workspace}/sessions", permRead, (*Server).sessions,
			"the nodes and workers that run work of the workspace, by session").
			withQuery(apitype.ReadQuery{}),
	}},
	{"Tokens", []route{
		get("/topics/tokens", permAdmin, (*Server).tokens,
			"the tokens that are valid").
			withQuery(apitype.ReadQuery{}),
		callUnchecked("/api/create_token", permAdmin, (*Server).createToken,
			"create a token for a person or a program"),
		action("/api/revoke_token", permAdmin, (*Server).revokeToken,
			"revoke a token"),
		getQuery("/api/audit", permAdminMesh, (*Server).auditLog,
			"who did what through which node").
			withNotes("Each node notes the changes that clients make through it, and the requests that it refuses because the client is not entitled to them."),
		call("/api/login", permOpen, (*Server).login,
			"have a browser remember a token").
			withNotes("Sets a cookie with the token, which the browser sends from then on and no page can read."),
		raw("POST", "/api/logout", permOpen, (*Server).logout,
			"have it forget the token"),
		get("/topics/issuers", permAdminMesh, (*Server).issuers,
			"the OpenID providers whose tokens are accepted").
			withQuery(apitype.ReadQuery{}),
		action("/api/add_issuer", permAdminMesh, (*Server).addIssuer,
			"accept the tokens of an OpenID provider").
			withNotes("Either audiences or clientId is needed. The node asks the provider for its keys, unless they are given."),
		action("/api/remove_issuer", permAdminMesh, (*Server).removeIssuer,
			"end the access of all that a provider has vouched for"),
		get("/api/logins", permOpen, (*Server).logins,
			"the providers with which people can log in on the page"),
		raw("GET", "/login/start", permOpen, (*Server).startLogin,
			"send a browser to a provider, so that somebody logs in there").
			withQuery(apitype.StartLoginQuery{}).withReply(content("text/html")).
			withNotes("For browsers."),
		raw("GET", loginCallbackPath, permOpen, (*Server).finishLogin,
			"where the provider sends it back to").
			withQuery(apitype.FinishLoginQuery{}).withReply(content("text/html")).
			withNotes("For browsers. Sets a cookie as a login with a token does, and goes on to the page."),
	}},
	{"Mesh", []route{
		get("/api/nodes", permRead, (*Server).nodes,
			"the nodes of the mesh, as this node sees them"),
		raw("POST", "/api/rotate_secret", permAdminMesh, (*Server).rotateSecret,
			"give the mesh a new secret, so that nobody gets in with the old one").
			withReply(apitype.Rotated{}),
		callUnchecked("/api/create_join_token", permAdminMesh, (*Server).createJoinToken,
			"let machines join the mesh"),
		callUnchecked("/api/remove_node", permAdminMesh, (*Server).removeNode,
			"take a node out of the mesh for good, or say how far the removal is"),
		action("/api/lose_node", permOperateMesh, (*Server).loseNode,
			"say that the machine of a node that is out of contact is off, so that nothing waits for it"),
		action("/api/drain_node", permOperateMesh, (*Server).drainNode,
			"keep new work away from a node or worker, or let it take work again"),
		action("/api/set_lease", permAdminMesh, (*Server).setLease,
			"change how long work may be out of contact before it is given up"),
		action("/api/resume", permOperateMesh, (*Server).resume,
			"let work start again in a mesh that was recovered or restored"),
		raw("GET", "/api/backup", permAdminMesh, (*Server).backup,
			"a backup of the whole mesh, as one file").
			withQuery(apitype.BackupQuery{}).withReply(content("application/zstd")),
		raw("POST", "/api/rotate_epoch", permSuper, (*Server).rotate,
			"does nothing, and is here for scripts of Coflux 0.11"),
		raw("POST", "/api/rotate_logs", permSuper, (*Server).rotate,
			"does nothing, and is here for scripts of Coflux 0.11"),
	}},
	{"Health", []route{
		get("/api/discover", permRead, (*Server).discover,
			"the versions of the node, and what the caller may see"),
		get("/healthz", permOpen, (*Server).healthz,
			"whether the process lives: always 200"),
		raw("GET", "/readyz", permOpen, (*Server).readyz,
			"whether the node can answer: 200 once a leader is known and the node has caught up, otherwise 503").
			withReply(apitype.Readiness{}),
		raw("GET", "/ca.pem", permOpen, (*Server).authority,
			"the certificate of the mesh's authority").
			withQuery(apitype.CertificateQuery{}).withReply(content("application/x-pem-file")),
		raw("GET", "/debug/pprof/{name...}", permAdminMesh, (*Server).profile,
			"Go's profiles of this node, with --pprof").
			withReply(content("application/octet-stream")),
	}},
	{"Workers", []route{
		callUnchecked("/logs", permWorker, (*Server).postLogs,
			"store log lines of a worker"),
		callUnchecked("/metrics", permWorker, (*Server).postMetrics,
			"store points of a worker's metrics"),
		raw("GET", "/api/worker", permWorker, (*Server).worker,
			"attach an agent-only process: a WebSocket").
			withReply(content("websocket")),
		actionUnchecked("/api/worker_died", permWorker, (*Server).workerDied,
			"say that a worker has died with all that it ran"),
		actionUnchecked("/api/hold_blobs", permWorker, (*Server).holdBlobs,
			"keep blobs for an hour, until a row refers to them"),
	}},
}
