package compat

// The builds that predate this package cannot check a request. Each is recognized by a POST route
// that the previous build lacks. No more of these constants will be added.
const (
	since4ed3e10  = "/api/remove_deployment"
	since9a33083f = "/api/repair_step"
)

// Added lists every request field that is newer than its route. TestOpenAPIAddedFields fails
// until a new field has a row, and writes the copy for the Python client. Clients send the names
// to nodes of other versions, so a row is never renamed or removed.
var Added = Table{
	"POST /api/submit_workflow": {
		{Name: "expires"},
		{Name: "tenant"},
		{Name: "at", Flag: "--at", Probe: since4ed3e10},
		{Name: "lease", Probe: since4ed3e10},
		{Name: "namedArguments.*", Flag: "--arg", Probe: since4ed3e10},
		{Name: "priority", Flag: "--priority", Probe: since4ed3e10},
		{Name: "labels.*", Flag: "--label", Probe: since9a33083f},
		{Name: "workspace", Ignorable: true}, // older nodes reject a request without workspaceId
		{Name: "retries.exponential"},
		{Name: "refresh", Flag: "--refresh"},
		{Name: "editionDefaults", Ignorable: true}, // a mesh with older nodes has no edition
		{Name: "signature", Ignorable: true},       // older nodes pass arguments by position, and a deploy warns about them
	},
	"POST /api/submit_workflows": {
		{Name: "submissions.*.expires"},
		{Name: "submissions.*.tenant"},
		{Name: "submissions.*.signature", Ignorable: true},
		{Name: "submissions.*.editionDefaults", Ignorable: true},
	},
	"POST /api/submit_calls": {
		{Name: "calls.*.options.expires"},
		{Name: "calls.*.options.retries.exponential"},
		{Name: "calls.*.edition"},
		{Name: "calls.*.editionDefaults", Ignorable: true},
		{Name: "calls.*.code.cacheDigest", Ignorable: true}, // older nodes use the digest
	},
	"POST /api/submit_code": {
		{Name: "call.options.expires"},
		{Name: "tenant"},
		{Name: "call.options.retries.exponential"},
		{Name: "call.edition"},
		{Name: "call.editionDefaults", Ignorable: true},
		{Name: "call.code.cacheDigest", Ignorable: true},
	},
	"POST /api/worker_code": {
		{Name: "worker", Ignorable: true}, // the worker then installs everything
	},
	"POST /api/forget_once": {
		{Name: "generation"},
	},
	"POST /api/undo_once": {
		{Name: "generation", Flag: "--generation"},
	},
	"POST /api/resume": {
		{Name: "holdNewKeys", Flag: "--hold-new-keys"},
	},
	"POST /api/cancel_execution": {
		{Name: "onlyQueued", Ignorable: true}, // a run that has just started is then cancelled too
		{Name: "force", Flag: "--force"},
	},
	"POST /api/change_runs": {
		{Name: "accept", Flag: "--accept"},
		{Name: "moved", Flag: "--moved"},
		{Name: "reuse", Flag: "--reuse"},
	},
	"POST /api/rerun_step": {
		{Name: "accept", Flag: "--accept"},
		{Name: "acceptChanges", Flag: "--accept-changes"},
		{Name: "keepFailures", Flag: "--keep-failures"},
		{Name: "moved", Flag: "--moved"},
		{Name: "reuse", Flag: "--reuse"},
		{Name: "sameVersion", Flag: "--same-version", Probe: since4ed3e10},
	},
	"POST /api/repair_step": {
		{Name: "resultValue", Flag: "--use-local-result"},
	},
	"POST /api/deploy": {
		{Name: "hasSetup", Flag: "setup or secrets in [tool.coflux]"},
		{Name: "queuedLatest", Flag: "queued-runs in [tool.coflux]"},
		{Name: "edition", Flag: "edition in [tool.coflux]"},
		{Name: "environment.python", Flag: "the project's own Python version"},
		{Name: "environment.lacking", Ignorable: true}, // it only distinguishes versions
		{Name: "environment.targets.*.freeThreaded", Flag: "a node with free-threaded Python"},
		{Name: "hasLayout", Flag: "the project's layout, or working-directory in [tool.coflux]"},
		{Name: "git", Ignorable: true},            // it is only displayed
		{Name: "git.time", Ignorable: true},       // the next deployment compares with the time of this one instead
		{Name: "repair", Ignorable: true},         // only affects a warning in the next deployment
		{Name: "confirmRenames", Ignorable: true}, // older nodes start a renamed trigger without state, which is the default
		{Name: "carryOver", Flag: "--carry-over"},
	},
	"POST /api/rollback": {
		{Name: "keepQueued", Flag: "--keep-queued"}, // the leader may be newer than the node
		{Name: "confirmRenames", Ignorable: true},
		{Name: "carryOver", Flag: "--carry-over"},
	},
	"POST /api/register_manifests": {
		{Name: "manifests.*.*.lease", Probe: since4ed3e10},
		{Name: "manifests.*.*.priority", Probe: since4ed3e10},
		{Name: "manifests.*.*.schedule", Probe: since4ed3e10},
		{Name: "manifests.*.*.watch", Probe: since4ed3e10},
		{Name: "manifests.*.*.schedule.calendar", Probe: since9a33083f},
		{Name: "manifests.*.*.schedule.freeDay", Probe: since9a33083f},
		{Name: "manifests.*.*.schedule.labels.*", Probe: since9a33083f},
		{Name: "manifests.*.*.share", Probe: since9a33083f},
		{Name: "manifests.*.*.trigger", Probe: since9a33083f},
		{Name: "manifests.*.*.trigger.exclude"},
		{Name: "manifests.*.*.parameters.*.variadic", Ignorable: true}, // older nodes pass arguments by position
		{Name: "manifests.*.*.trigger.byContent"},
		{Name: "manifests.*.*.trigger.name"},
		{Name: "manifests.*.*.trigger.expect"},
		{Name: "manifests.*.*.trigger.timezone"},
		{Name: "manifests.*.*.trigger.calendar"},
		{Name: "manifests.*.*.trigger.freeDay"},
		{Name: "manifests.*.*.trigger.all"},
		{Name: "manifests.*.*.schedules"},
		{Name: "manifests.*.*.retries.exponential"},
		{Name: "manifests.*.*.expires"},
		{Name: "manifests.*.*.queuedRuns"},
		{Name: "manifests.*.*.edition", Flag: "edition in [tool.coflux]"},
		{Name: "manifests.*.*.taskSignature", Ignorable: true}, // older nodes move no runs
		{Name: "manifests.*.*.celeryQueue", Ignorable: true},   // older nodes go by the label
		{Name: "manifests.*.*.celeryQueues"},
		// These two are derived from the signature; older nodes just validate less.
		{Name: "manifests.*.*.parameters.*.optional", Ignorable: true},
		{Name: "manifests.*.*.parameters.*.schema", Ignorable: true},
		{Name: "worker", Ignorable: true}, // matters only for schedules, which older nodes lack
	},
	"POST /api/create_schedule": append([]Field{{Name: "each.refresh", Flag: "--refresh"}}, scheduleFields...),
	"POST /api/update_schedule": scheduleFields,
	"GET /topics/workspaces/{workspace}/schedules": {
		{Name: "?name", Ignorable: true}, // older nodes list all schedules
	},
	"POST /api/add_webhook":    webhookFields,
	"POST /api/update_webhook": webhookFields,
	"GET /hooks/{webhook}": {
		{Name: "?secret", Ignorable: true}, // the secret is not checked
	},
	"POST /api/set_history": {
		{Name: "archiveAfterMs", Flag: "--archive-after", Probe: since4ed3e10},
		{Name: "keepDisk", Flag: "--keep-disk"},
		{Name: "keepValuesMs", Flag: "--keep-values"},
	},
	"POST /api/set_state": {
		{Name: "version"},
	},
	"POST /api/create_alert": {
		{Name: "remindMs", Flag: "--remind"},
	},
	"POST /api/test_alert": {
		{Name: "timeoutMs", Ignorable: true}, // older nodes respond immediately, without an outcome
	},
	"GET /api/audit": {
		{Name: "?noRuns", Flag: "--no-runs"},
	},
	"GET /topics/workspaces/{workspace}/inputs": {
		{Name: "?limit"},
	},
	"GET /topics/workspaces/{workspace}/queue": {
		{Name: "?running"},
	},
	"GET /api/runs": {
		{Name: "?minutes"},
		{Name: "?hours", Probe: since4ed3e10},
		{Name: "?since", Flag: "--since", Probe: since4ed3e10},
		{Name: "?status", Flag: "--status", Probe: since4ed3e10},
		{Name: "?until", Flag: "--until", Probe: since4ed3e10},
		{Name: "?workflow", Flag: "--workflow", Probe: since4ed3e10},
		{Name: "?search", Flag: "--search, --label", Probe: since9a33083f},
		{Name: "?failure", Flag: "--failure"},
		{Name: "?count", Ignorable: true}, // older nodes report no total
	},
	"GET /api/failures": {
		{Name: "?queue"},
	},
	"GET /api/flow": {
		{Name: "?queue"},
	},
	"GET /api/once_keys": {
		{Name: "?runId"},
	},
	"GET /logs": {
		{Name: "?before", Probe: since9a33083f},
		{Name: "?last", Flag: "--tail", Probe: since9a33083f},
		{Name: "?steps", Probe: since9a33083f},
		{Name: "?until", Probe: since9a33083f},
		{Name: "?cursor", Ignorable: true},   // older nodes start a reopened stream from the beginning
		{Name: "?patience", Ignorable: true}, // older nodes finish a search or time out
	},
	"GET /metrics": {
		{Name: "?cursor", Ignorable: true}, // as for logs
	},
	"PUT /blobs/{key}": {
		{Name: "?claim", Ignorable: true}, // older nodes keep the blob for two hours
	},
	"POST /api/hold_blobs": {
		{Name: "claim", Ignorable: true},
	},
	"GET /blobs/{key}": {
		{Name: "?page", Ignorable: true}, // older nodes send the report as a download
	},
}

var scheduleFields = []Field{
	{Name: "calendar", Flag: "--calendar", Probe: since9a33083f},
	{Name: "freeDay", Flag: "--free-day", Probe: since9a33083f},
	{Name: "labels.*", Flag: "--label", Probe: since9a33083f},
}

var webhookFields = []Field{
	{Name: "sender", Flag: "--sender"},
	{Name: "signature", Flag: "--signature"},
	{Name: "deliveryId", Flag: "--id"},
	{Name: "event", Flag: "--event"},
}
