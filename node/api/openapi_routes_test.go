package api

import "github.com/coflux-mesh/coflux/node/apitype"

// exchange says what a route takes and gives. The types are those of the handlers where these have some; openapi_bodies_test.go has
// the others. Of a struct, the comments of the fields are shown, and fields with omitempty may be left out.
type exchange struct {
	route string
	query any    // a struct of the parameters
	takes any    // the body: a struct, or a content type
	gives any    // the reply: a document, or a content type; nil = no body
	live  any    // what each event has, where Accept: text/event-stream asks for a stream
	more  string // what the table of routes does not say, in sentences
}

// content is the type of a body that is not JSON.
type content string

type chapter struct {
	title     string
	exchanges []exchange
}

// chapters are those of the reference, in its order. A route of the table without a row here fails TestOpenAPI.
var chapters = []chapter{
	{"Runs", []exchange{
		{route: "POST /api/submit_workflow", takes: submitBody{}, gives: submittedDoc{},
			more: "Options that are left out are those with which the workflow is registered; null turns one off."},
		{route: "GET /api/runs", query: runsQuery{}, gives: apitype.RunPage{},
			more: "All parameters that select runs hold together."},
		{route: "GET /api/costs", query: costsQuery{}, gives: apitype.Costs{}},
		{route: "GET /api/costs.csv", query: costsQuery{}, gives: content("text/csv")},
		{route: "GET /api/usual", query: usualQuery{}, gives: usualDoc{}},
		{route: "GET /api/days", query: daysQuery{}, gives: daysDoc{}},
		{route: "GET /topics/workspaces/{workspace}/runs/{run}", query: readQuery{}, gives: runDoc{}, live: runEvent{}},
		{route: "GET /topics/workspaces/{workspace}/runs/{run}/steps", query: readQuery{}, gives: stepsDoc{}, live: stepsDoc{},
			more: "This is for lists and timelines of runs with thousands of steps."},
		{route: "GET /topics/workspaces/{workspace}/runs/{run}/steps/{step}", query: readQuery{}, gives: stepDoc{}},
		{route: "GET /topics/workspaces/{workspace}/runs/{run}/steps/{step}/observations", query: readQuery{}, gives: apitype.StepObservations{}},
		{route: "GET /topics/workspaces/{workspace}/runs/{run}/steps/{step}/values", query: readQuery{}, gives: apitype.StepValues{}},
		{route: "GET /api/await_run", query: awaitQuery{}, gives: awaited{}},
		{route: "GET /api/read_stream", query: streamQuery{}, gives: streamPage{}, more: "Who asks counts as a reader of the stream. So a task that waits for its readers goes on."},
		{route: "GET /topics/workspaces/{workspace}/streams/{stream}", query: shownStreamQuery{}, gives: streamDoc{},
			more: "This is for people who look at it: it has at most 100 items, and who asks does not count as a reader."},
		{route: "POST /api/await_runs", takes: awaitRunsBody{}, gives: awaitedRunsDoc{}},
		{route: "POST /api/cancel_execution", takes: cancelBody{}, gives: struct{}{}},
		{route: "POST /api/rerun_step", takes: rerunBody{}, gives: apitype.Rerun{}},
		{route: "POST /api/repair_step", takes: repairBody{}, gives: apitype.Repaired{},
			more: "Arguments and results need the role operate. With neither, the run goes on with the current code. If steps that have succeeded would run again, the error is would_repeat."},
		{route: "GET /topics/workspaces/{workspace}/queue", query: queueQuery{}, gives: map[string]apitype.Queued{}},
		{route: "GET /api/why", query: whyQuery{}, gives: apitype.Why{}},
		{route: "GET /api/trace", query: traceQuery{}, gives: traceDoc{}},
	}},
	{"Workflows", []exchange{
		{route: "GET /topics/workspaces/{workspace}/manifests", query: readQuery{}, gives: map[string]map[string]apitype.Definition{}},
		{route: "GET /topics/workspaces/{workspace}/modules", query: readQuery{}, gives: map[string]moduleDoc{}},
		{route: "GET /topics/workspaces/{workspace}/workflows", query: readQuery{}, gives: map[string]apitype.WorkflowSummary{}},
		{route: "GET /topics/workspaces/{workspace}/workflows/{module}/{target}", query: readQuery{}, gives: apitype.Workflow{}},
		{route: "GET /api/search", query: searchQuery{}, gives: matchesDoc{}},
		{route: "POST /api/register_manifests", takes: registerBody{}},
		{route: "POST /api/archive_module", takes: archiveModuleBody{}},
	}},
	{"Webhooks", []exchange{
		{route: "GET /topics/workspaces/{workspace}/webhooks", query: readQuery{}, gives: []apitype.Webhook{}},
		{route: "POST /api/add_webhook", takes: addWebhookBody{}, gives: apitype.WebhookSecret{}},
		{route: "POST /api/update_webhook", takes: updateWebhookBody{}, more: "What is left out stays as it is, and so do the address and the secret."},
		{route: "POST /api/renew_webhook", takes: renewWebhookBody{}, gives: apitype.WebhookSecret{}, more: "The old one ends at once."},
		{route: "POST /api/pause_webhook", takes: webhookBody{}},
		{route: "POST /api/resume_webhook", takes: webhookBody{}},
		{route: "POST /api/remove_webhook", takes: webhookBody{}, more: "Its runs go on."},
		{route: "POST /hooks/{webhook}", query: hookQuery{}, takes: content("*/*"), gives: calledDoc{},
			more: "It needs the secret of the webhook or a signature, and no token. The body is JSON, a form or a text. The status is 202 if the answer does not have the end of the run. " +
				"With the sender slack or jira it is 200, and a form from Slack is answered with the result as a Slack message, or with no body."},
		{route: "GET /hooks/{webhook}", query: hookQuery{}, gives: calledDoc{}, more: "Some senders test a URL this way before they save it. It works for a webhook with sender, signature or deliveryId. For others it gets 405, as does a request with a body, the header Authorization, or another query than the secret."},
	}},
	{"Deployments", []exchange{
		{route: "GET /topics/workspaces/{workspace}/deployments", query: readQuery{}, gives: map[string]apitype.Deployment{}},
		{route: "POST /api/deploy", takes: deployBody{}, gives: apitype.Deployed{},
			more: "The node that is asked imports the modules first, so this takes as long as that. Then the version is the current one, and the other nodes of the workspace import it, too. " +
				"Who deploys can run any code on the nodes, so this needs the role worker."},
		{route: "POST /api/rollback", takes: rollbackBody{}, gives: apitype.Deployed{}, more: "It gets a new number. The node that is asked imports it first."},
		{route: "POST /api/remove_deployment", takes: removeDeploymentBody{},
			more: "Its workflows are not registered any more. This is refused while unfinished executions need it."},
	}},
	{"Triggers", []exchange{
		{route: "GET /topics/workspaces/{workspace}/triggers", query: triggersQuery{}, gives: map[string]apitype.Trigger{}, more: "Only the leader knows the latest looks: a stale answer may be without them."},
		{route: "POST /api/pause_trigger", takes: triggerBody{}},
		{route: "POST /api/resume_trigger", takes: triggerBody{}},
		{route: "POST /api/forget_trigger", takes: triggerBody{}, more: "What it has found and not started yet is dropped."},
		{route: "POST /api/look_trigger", takes: triggerBody{}, more: "The answer does not wait for the look."},
		{route: "POST /api/test_trigger", takes: triggerBody{}, gives: apitype.Look{}, more: "The answer takes as long as the look."},
	}},
	{"Schedules", []exchange{
		{route: "GET /topics/workspaces/{workspace}/schedules", query: schedulesQuery{}, gives: map[string]scheduleDoc{}},
		{route: "POST /api/create_schedule", takes: createScheduleBody{}, more: "The workflow must be registered. Either cron or every says when, or each makes it a backfill."},
		{route: "POST /api/update_schedule", takes: updateScheduleBody{}, more: "What is left out stays as it is. A schedule in the code of a module is changed there."},
		{route: "POST /api/pause_schedule", takes: scheduleBody{}, more: "Due times that come meanwhile are skipped."},
		{route: "POST /api/resume_schedule", takes: scheduleBody{}},
		{route: "POST /api/delete_schedule", takes: scheduleBody{}, more: "Its runs go on."},
		{route: "POST /api/run_schedule", takes: scheduleBody{}, gives: scheduledRunDoc{}},
		{route: "GET /api/schedule_times", query: scheduleTimesQuery{}, gives: scheduleTimesDoc{}},
		{route: "GET /topics/calendars", query: calendarsQuery{}, gives: map[string]apitype.Calendar{}},
		{route: "POST /api/set_calendar", takes: setCalendarBody{}, more: "What is left out stays as it is. The next due times of its schedules move at once."},
		{route: "POST /api/delete_calendar", takes: calendarBody{}},
		{route: "GET /api/due_times", query: dueTimesQuery{}, gives: aheadDoc{}},
	}},
	{"Questions", []exchange{
		{route: "GET /topics/workspaces/{workspace}/inputs", query: readQuery{}, gives: map[string]apitype.InputSummary{}},
		{route: "GET /topics/inputs/{input}", query: readQuery{}, gives: inputDoc{}},
		{route: "POST /api/get_input", takes: inputBody{}, gives: inputDoc{}},
		{route: "POST /api/respond_input", takes: respondBody{}, gives: struct{}{}},
		{route: "POST /api/dismiss_input", takes: dismissBody{}, gives: struct{}{}},
	}},
	{"Logs and metrics", []exchange{
		{route: "GET /logs", query: logsQuery{}, gives: logsPage{}, live: []logEntry{}},
		{route: "GET /logs/text", query: logTextQuery{}, gives: content("text/plain"),
			more: "Each line has its time (UTC), its level, and its step. Codes that colour text are left out."},
		{route: "GET /metrics", query: metricsQuery{}, gives: apitype.MetricPage{}, live: []apitype.MetricPoint{},
			more: "What Prometheus reads is about the whole mesh, so a token has to be for all workspaces."},
	}},
	{"Files and values", []exchange{
		{route: "GET /topics/asset/{asset}", query: readQuery{}, gives: apitype.Asset{}},
		{route: "GET /blobs/{key...}", query: blobQuery{}, gives: content("application/octet-stream")},
		{route: "HEAD /blobs/{key...}", gives: content("")},
		{route: "PUT /blobs/{key...}", takes: content("application/octet-stream")},
		{route: "PUT /api/upload_file", query: uploadQuery{}, takes: content("application/octet-stream"), gives: apitype.File{},
			more: "The reply is the JSON argument for a parameter that is annotated with File. A file has at most 5 GiB, and is kept for a day unless a run takes it."},
	}},
	{"The desk", []exchange{
		{route: "GET /api/desk", query: readQuery{}, gives: apitype.Desk{},
			more: "The roles desk:GROUP and link:MODULE/NAME allow the requests of this chapter and upload_file, and no others. The role submit allows them for all workflows."},
		{route: "POST /api/desk/start", takes: deskStartBody{}, gives: apitype.DeskStarted{}},
		{route: "GET /api/desk/run", query: deskRunBody{}, gives: apitype.DeskResult{}},
		{route: "GET /api/desk/file", query: deskFileQuery{}, gives: content("application/octet-stream")},
		{route: "POST /api/desk/stop", takes: deskRunBody{}},
		{route: "POST /api/desk/mail", takes: deskMailBody{}, more: "A run has one mail at most."},
		{route: "POST /api/open_link", takes: openLinkBody{}, gives: apitype.OpenedLink{}},
	}},
	{"Workspaces", []exchange{
		{route: "GET /topics/workspaces", query: readQuery{}, gives: map[string]apitype.Workspace{}},
		{route: "POST /api/create_workspace", takes: createWorkspaceBody{}, gives: idDoc{}},
		{route: "POST /api/update_workspace", takes: updateWorkspaceBody{}},
		{route: "POST /api/pause_workspace", takes: workspaceBody{}},
		{route: "POST /api/resume_workspace", takes: workspaceBody{}},
		{route: "POST /api/archive_workspace", takes: workspaceBody{}},
		{route: "GET /api/history", query: readQuery{}, gives: apitype.History{}},
		{route: "POST /api/set_history", takes: setHistoryBody{}, gives: okDoc{}, more: "At least one of the last four fields is needed."},
		{route: "GET /topics/workspaces/{workspace}/concurrency", query: readQuery{}, gives: map[string]apitype.Limit{}},
		{route: "POST /api/set_concurrency", takes: setConcurrencyBody{}, more: "Either limit or rate is needed."},
		{route: "POST /api/clear_concurrency", takes: clearConcurrencyBody{}},
		{route: "GET /topics/workspaces/{workspace}/secrets", query: readQuery{}, gives: map[string]apitype.Secret{}},
		{route: "GET /topics/workspaces/{workspace}/alerts", query: readQuery{}, gives: []apitype.Alert{}},
		{route: "POST /api/create_alert", takes: createAlertBody{}},
		{route: "POST /api/test_alert", takes: testAlertBody{}, gives: apitype.Tested{}},
		{route: "POST /api/delete_alert", takes: alertBody{}},
		{route: "POST /api/set_secret", takes: setSecretBody{}},
		{route: "POST /api/delete_secret", takes: deleteSecretBody{}},
		{route: "GET /topics/workspaces/{workspace}/sessions", query: readQuery{}, gives: map[string]apitype.Session{}},
	}},
	{"Tokens", []exchange{
		{route: "GET /topics/tokens", query: readQuery{}, gives: map[string]apitype.Token{}},
		{route: "POST /api/create_token", takes: createTokenBody{}, gives: newTokenDoc{}},
		{route: "POST /api/revoke_token", takes: revokeTokenBody{}},
		{route: "GET /api/audit", query: auditQuery{}, gives: apitype.Audit{},
			more: "Each node notes the changes that clients make through it, and the requests that it refuses because the client is not entitled to them."},
		{route: "POST /api/login", takes: loginBody{}, gives: loginDoc{},
			more: "Sets a cookie with the token, which the browser sends from then on and no page can read."},
		{route: "POST /api/logout"},
		{route: "GET /topics/issuers", query: readQuery{}, gives: []apitype.Issuer{}},
		{route: "POST /api/add_issuer", takes: addIssuerBody{}, more: "Either audiences or clientId is needed. The node asks the provider for its keys, unless they are given."},
		{route: "POST /api/remove_issuer", takes: issuerBody{}},
		{route: "GET /api/logins", gives: []providerDoc{}},
		{route: "GET /login/start", query: startLoginQuery{}, gives: content("text/html"), more: "For browsers."},
		{route: "GET /login/done", query: finishLoginQuery{}, gives: content("text/html"),
			more: "For browsers. Sets a cookie as a login with a token does, and goes on to the page."},
	}},
	{"Mesh", []exchange{
		{route: "GET /api/nodes", gives: apitype.Nodes{}},
		{route: "POST /api/rotate_secret", gives: apitype.Rotated{}},
		{route: "POST /api/create_join_token", takes: joinTokenBody{}, gives: apitype.JoinToken{}},
		{route: "POST /api/remove_node", takes: removeNodeBody{}, gives: apitype.Removal{}},
		{route: "POST /api/lose_node", takes: loseNodeBody{}},
		{route: "POST /api/drain_node", takes: drainNodeBody{}},
		{route: "POST /api/set_lease", takes: leaseBody{}},
		{route: "POST /api/resume", takes: struct{}{}},
		{route: "GET /api/backup", query: backupQuery{}, gives: content("application/zstd")},
		{route: "POST /api/rotate_epoch"},
		{route: "POST /api/rotate_logs"},
	}},
	{"Health", []exchange{
		{route: "GET /api/discover", gives: apitype.Discovery{}},
		{route: "GET /healthz", gives: healthDoc{}},
		{route: "GET /readyz", gives: readyDoc{}},
		{route: "GET /ca.pem", query: authorityQuery{}, gives: content("application/x-pem-file")},
		{route: "GET /debug/pprof/{name...}", gives: content("application/octet-stream")},
	}},
	{"Workers", []exchange{
		{route: "POST /logs", takes: postLogsBody{}, gives: okDoc{}},
		{route: "POST /metrics", takes: postMetricsBody{}, gives: okDoc{}},
		{route: "GET /api/worker", gives: content("websocket")},
		{route: "POST /api/worker_died", takes: workerDiedBody{}},
		{route: "POST /api/hold_blobs", takes: holdBody{}},
	}},
}

// unions are what Go knows as any, by type and field.
var unions = map[string]union{
	"executionDoc.Dependencies": {"Dependency", []any{resultDependency{}, inputDependency{}, assetReference{}}},
	"executionDoc.Result":       result,
	"awaited.Result":            result,
	"awaitedRun.Result":         result,
	"linkedResult.Result":       result,
	"valueDoc.References":       {"Reference", []any{executionReference{}, inputReference{}, assetReference{}, logAsset{}, fragmentReference{}}},
	"postMetricsBody.Entries":   {"PostedMetric", []any{postedPoint{}, postedDefinition{}}},
	"matchesDoc.Matches":        {"Match", []any{moduleMatch{}, targetMatch{}}},
}

type union struct {
	name  string
	forms []any
}

// orNull are lists that may be null in replies.
var orNull = []string{"inputDoc.Actions", "Workflow.Parameters"}

// renamed are types with a better name for others than for the code.
var renamed = map[string]string{"ScheduleOutcome": "DueTime", "ExecRef": "ExecutionName", "Configuration": "Options", "InputSummary": "OpenInput", "Definition": "WorkflowDefinition",
	"Keep": "Bounds", "WorkflowKeep": "WorkflowBounds", "WorkspaceRecord": "WorkspaceHistory", "runRef": "NewestRun", "Queued": "QueuedExecution",
	"Discovery": "Discover", "RunPage": "RunsPage", "MetricPage": "MetricsPage", "MetricPoint": "MetricEntry", "StrandedRun": "Stranded", "DeclaredLimit": "Declared", "InputResponse": "Response"}

var result = union{"Result", []any{valueResult{}, errorResult{}, lostResult{}, followedResult{}, linkedResult{}, cancelledResult{}}}

// The replies whose handlers write them without a type of their own.
type (
	okDoc struct {
		OK bool `json:"ok"`
	}
	idDoc struct {
		ID string `json:"id"`
	}
	newTokenDoc struct {
		Token      string `json:"token"` // its text, which is shown only here
		TokenID    string `json:"tokenId"`
		ExternalID string `json:"externalId"` // the same
	}
	submittedDoc struct {
		RunID       string `json:"runId"`
		StepID      string `json:"stepId"`      // of the workflow itself
		ExecutionID string `json:"executionId"` // of its first attempt
		WorkspaceID string `json:"workspaceId"`
		Warning     string `json:"warning,omitempty"` // why the run has older code than the files of the node that was asked
	}
	scheduledRunDoc struct {
		RunID string `json:"runId"` // empty for a backfill, which runs again what has failed
	}
	scheduleTimesDoc struct {
		Times []string `json:"times"` // RFC 3339, in the time zone of the schedule
	}
	awaitedRunsDoc struct {
		Runs map[string]awaitedRun `json:"runs"` // by id: those that are over or missing. If none is when the time is up, all of them
	}
	matchesDoc struct {
		Matches []any `json:"matches"` // at most 20, the best first
	}
	traceDoc struct {
		Events []apitype.TraceEvent `json:"events"`
	}
	healthDoc struct {
		Status string `json:"status"` // ok
	}
	readyDoc struct {
		Ready    bool   `json:"ready"`              // the status is 503 if not
		Reason   string `json:"reason,omitempty"`   // why it is not ready
		Survives int    `json:"survives,omitempty"` // how many more nodes the mesh may lose at once
		Standing string `json:"standing,omitempty"` // the same in a sentence that the mesh begins
	}
)
