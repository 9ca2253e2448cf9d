package api

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// These are the fields of requests. Handlers read them one by one, to say what is wrong with each. TestFieldsAreDescribed and
// TestRequiredFields compare the two.

type (
	// changing has the field of all requests that must not be done twice.
	changing struct {
		RequestID string `json:"requestId,omitempty"` // a ULID. A change that is sent again with the same one within ten minutes is made once
	}
	submitBody struct {
		WorkspaceID    string                   `json:"workspaceId,omitempty"`    // needed without workspace
		Workspace      string                   `json:"workspace,omitempty"`      // its name; counts only without the id
		Module         string                   `json:"module"`                   // for example shop.flows
		Target         string                   `json:"target"`                   // the name of the workflow
		Arguments      []givenArgument          `json:"arguments"`                // by position; may be empty
		NamedArguments map[string]givenArgument `json:"namedArguments,omitempty"` // by name; the workflow must be registered then
		IdempotencyKey string                   `json:"idempotencyKey,omitempty"` // submissions with the same key within 24 hours are one run
		WaitFor        []int                    `json:"waitFor,omitempty"`        // indexes of arguments whose executions must be over before the start
		Delay          int64                    `json:"delay,omitempty"`          // start after so many ms
		At             int64                    `json:"at,omitempty"`             // start at this moment, ms since 1970
		Labels         map[string]string        `json:"labels,omitempty"`         // by which it is found later, such as "customer": "4711"
		givenOptions
		changing
	}
	// givenArgument is a pair: "json" and the JSON text of the argument. Or "typed" and a text as on a command line, of which the parameter
	// makes JSON.
	givenArgument []string
	// givenOptions replace those with which the workflow is registered.
	givenOptions struct {
		Cache     *givenCache                  `json:"cache,omitempty"`   // use an earlier result of equal arguments
		Defer     *givenDefer                  `json:"defer,omitempty"`   // of the runs that wait to start, only the newest one runs
		Timeout   int64                        `json:"timeout,omitempty"` // end an attempt after so many ms; 0 = never
		Retries   *givenRetries                `json:"retries,omitempty"`
		Recurrent bool                         `json:"recurrent,omitempty"` // run again after each null
		Memo      bool                         `json:"memo,omitempty"`      // equal calls within the run share one result
		Durable   bool                         `json:"durable,omitempty"`   // go on elsewhere when the node is lost
		Requires  map[string]apitype.TagValues `json:"requires,omitempty"`  // tags that the node has to provide
		Lease     int64                        `json:"lease,omitempty"`     // ms that it may go on while its node is out of contact; 0 = as the mesh says
		Priority  int                          `json:"priority,omitempty"`  // 0 to 9, 5 if nothing says it. Runs with a higher one start first, with all that they call
	}
	givenCache struct {
		Params    json.RawMessage `json:"params"`              // true, or the indexes of the arguments that have to be equal
		MaxAge    int64           `json:"maxAge,omitempty"`    // ms
		Namespace string          `json:"namespace,omitempty"` // what shares results; by default the workflow
		Version   string          `json:"version,omitempty"`   // results of other versions are not used
	}
	givenDefer struct {
		Params json.RawMessage `json:"params"` // true, or the indexes of the arguments that have to be equal
	}
	givenLimits struct {
		Memory int64 `json:"memory,omitempty"` // bytes
		CPU    int64 `json:"cpu,omitempty"`    // seconds of processor time
		Files  int64 `json:"files,omitempty"`  // open files
	}
	givenRetries struct {
		Limit      int   `json:"limit,omitempty"`      // how often; any number if it is left out
		BackoffMin int64 `json:"backoffMin,omitempty"` // the shortest pause, ms
		BackoffMax int64 `json:"backoffMax,omitempty"` // the longest pause, ms
	}
	triggerBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"` // that of its workflow, module/name
		changing
	}
	scheduleBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		changing
	}
	calendarBody struct {
		Name string `json:"name"`
		changing
	}
	setCalendarBody struct {
		Country string                  `json:"country,omitempty"` // whose public holidays are free, for example US or DE-BY; an empty text for none
		Weekend []string                `json:"weekend,omitempty"` // mon to sun, or an empty list for none; at first that of the country, or sat and sun
		Days    []apitype.CalendarDay   `json:"days,omitempty"`    // to add
		Forget  []string                `json:"forget,omitempty"`  // dates that were added, or names of imported files
		Import  *apitype.CalendarImport `json:"import,omitempty"`
		calendarBody
	}
	calendarsQuery struct {
		Year int `json:"year,omitempty"` // of the days; the next twelve months if it is left out
		readQuery
	}
	createScheduleBody struct {
		Module string    `json:"module"` // for example shop.flows
		Target string    `json:"target"` // the name of the workflow
		Paused bool      `json:"paused,omitempty"`
		Each   *eachBody `json:"each,omitempty"` // makes it a backfill, with values instead of times
		updateScheduleBody
	}
	updateScheduleBody struct {
		Arguments      []givenArgument          `json:"arguments,omitempty"`      // by position
		NamedArguments map[string]givenArgument `json:"namedArguments,omitempty"` // by name; needs arguments, too, which may be empty
		scheduleTerms
		scheduleBody
	}
	scheduleTerms struct {
		Requires map[string]apitype.TagValues `json:"requires,omitempty"` // tags that the node has to provide
		Cron     string                       `json:"cron,omitempty"`     // five fields, @daily and the like, or words such as "last working day at 18:00"
		Every    int64                        `json:"every,omitempty"`    // ms, counted from 1970-01-01 00:00 UTC
		Timezone string                       `json:"timezone,omitempty"` // for example Europe/Berlin; UTC if it was never given
		Calendar string                       `json:"calendar,omitempty"` // on whose working days it runs; an empty text for none
		FreeDay  string                       `json:"freeDay,omitempty"`  // what becomes of a due time on a free day: skip, before or after
		Overlap  string                       `json:"overlap,omitempty"`  // if the run before is not over: skip, queue, cancel or allow
		CatchUp  json.RawMessage              `json:"catchUp,omitempty"`  // "all", or how old the latest missed time may be to be made up for, ms
		Jitter   int64                        `json:"jitter,omitempty"`   // ms
		Priority int                          `json:"priority,omitempty"` // of its runs, 0 to 9; as the workflow says if it was never given
		Labels   map[string]string            `json:"labels,omitempty"`   // of its runs
	}
	awaitRunsBody struct {
		WorkspaceID string   `json:"workspaceId"`
		RunIDs      []string `json:"runIds"`              // 1 to 1000
		TimeoutMs   int64    `json:"timeoutMs,omitempty"` // at most 300,000
	}
	cancelBody struct {
		WorkspaceID string `json:"workspaceId"`
		ExecutionID string `json:"executionId"` // RUN:1:1 is the whole run
	}
	repairBody struct {
		WorkspaceID string `json:"workspaceId"`
		client.RepairRequest
		changing
	}
	rerunBody struct {
		WorkspaceID string `json:"workspaceId"` // that of the run, or one that is based on it
		StepID      string `json:"stepId"`
		SameVersion bool   `json:"sameVersion,omitempty"` // run the version of the deployed code that the latest attempt had, instead of the current one
		// KeepFailures says whether failures that a durable workflow has handled stay failures. By default they do only in a strict run.
		KeepFailures bool `json:"keepFailures,omitempty"`
		changing
	}
	registerBody struct {
		WorkspaceID string                                   `json:"workspaceId"`
		Manifests   map[string]map[string]registeredWorkflow `json:"manifests"`        // module -> workflow -> definition. The workflows of a module replace those that it had
		Worker      string                                   `json:"worker,omitempty"` // the id of the worker that registers them. Its schedules count only if its code is new to the mesh; without an id they always count
		changing
	}
	registeredWorkflow struct {
		Parameters  []registeredParameter `json:"parameters"`            // at most 20
		WaitFor     []int                 `json:"waitFor"`               // indexes of parameters whose executions must be over before the start
		Delay       int64                 `json:"delay"`                 // start after so many ms
		Instruction string                `json:"instruction,omitempty"` // what people should know who start it, at most 5000 characters
		Limits      *givenLimits          `json:"limits,omitempty"`      // what each process of an execution may use
		Share       []string              `json:"share,omitempty"`       // the groups that may start it at the desk
		Schedule    *scheduleTerms        `json:"schedule,omitempty"`    // starts it at fixed times
		Trigger     *apitype.Source       `json:"trigger,omitempty"`     // starts it on events
		Watch       *registeredWatch      `json:"watch,omitempty"`       // what alerts check
		givenOptions
	}
	registeredWatch struct {
		LateAfter int64  `json:"lateAfter,omitempty"` // ms after its due time by which a run must have started
		Deadline  int64  `json:"deadline,omitempty"`  // ms after its due time by which a run must have finished
		OnFailure string `json:"onFailure,omitempty"` // the workflow to start when a run fails, as module/name
	}
	registeredParameter struct {
		Name       string          `json:"name"`
		Default    *string         `json:"default,omitempty"`    // JSON text
		Annotation *string         `json:"annotation,omitempty"` // as Python writes it
		Optional   bool            `json:"optional,omitempty"`   // it has a default that JSON cannot express
		Schema     json.RawMessage `json:"schema,omitempty"`     // a JSON Schema that arguments have to fit
	}
	archiveModuleBody struct {
		WorkspaceID string `json:"workspaceId"`
		ModuleName  string `json:"moduleName"`
		changing
	}
	inputBody struct {
		InputID string `json:"inputId"`
	}
	respondBody struct {
		InputID string          `json:"inputId"`
		Value   json.RawMessage `json:"value,omitempty"` // has to fit the schema of the input; null if it is left out
		changing
	}
	dismissBody struct {
		InputID string `json:"inputId"`
		changing
	}
	createWorkspaceBody struct {
		Name   string `json:"name"`
		BaseID string `json:"baseId,omitempty"` // the workspace that it is based on
		changing
	}
	updateWorkspaceBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name,omitempty"`
		BaseID      string `json:"baseId,omitempty"` // null takes the base away
		changing
	}
	workspaceBody struct {
		WorkspaceID string `json:"workspaceId"`
		changing
	}
	createTokenBody struct {
		Name       string   `json:"name,omitempty"`       // whom or what it is for
		Role       string   `json:"role,omitempty"`       // read, submit, worker, operate or admin; submit if it is left out
		Workspaces []string `json:"workspaces,omitempty"` // patterns of their names; if they are left out, those of the caller
		ExpiresAt  int64    `json:"expiresAt,omitempty"`  // seconds since 1970; 0 means never
	}
	loginBody struct {
		Token string `json:"token"`
	}
	loginDoc struct {
		Who  string `json:"who"`  // the holder of the token, for people
		Role string `json:"role"` // that of the token
	}
	addIssuerBody struct {
		URL          string          `json:"url"`                    // how the provider names itself: the claim iss of its tokens
		Audiences    []string        `json:"audiences,omitempty"`    // for which tokens may be made that clients send
		ClientID     string          `json:"clientId,omitempty"`     // lets people log in on the page
		ClientSecret string          `json:"clientSecret,omitempty"` // if the provider has given one
		Grants       []apitype.Grant `json:"grants"`                 // the first that fits counts
		Keys         json.RawMessage `json:"keys,omitempty"`         // a JWKS; the provider is not asked then
	}
	issuerBody struct {
		URL string `json:"url"`
	}
	startLoginQuery struct {
		Issuer string `json:"issuer"` // id of /api/logins
	}
	finishLoginQuery struct {
		Code  string `json:"code,omitempty"`
		State string `json:"state,omitempty"`
	}
	revokeTokenBody struct {
		ExternalID string `json:"externalId"` // the id of the token
	}
	webhookBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		changing
	}
	renewWebhookBody struct {
		webhookBody
		Secret string `json:"secret,omitempty"` // one that the sender has made, of at least 16 characters; otherwise the node makes one
	}
	webhookTerms struct {
		Body      string            `json:"body,omitempty"`      // the parameter that gets the whole body; "" = its fields are the arguments
		Headers   map[string]string `json:"headers,omitempty"`   // names of headers, by the parameters that get their values
		Wait      int64             `json:"wait,omitempty"`      // ms that the answer waits for the result, at most five minutes
		PerMinute int               `json:"perMinute,omitempty"` // how many runs it starts at most; at first 60
		MaxSize   int64             `json:"maxSize,omitempty"`   // bytes of a body; at first 1 MiB, at most 25 MiB

		Sender     string `json:"sender,omitempty"`     // a preset: gitea, github, gitlab, jira, shopify, slack, stripe or svix; "" = none
		Signature  string `json:"signature,omitempty"`  // the header with an HMAC-SHA256 of the body, in hex or base64; "" = as the preset says
		DeliveryID string `json:"deliveryId,omitempty"` // where the delivery id is: header:NAME, body:FIELD or body:FIELD.FIELD; "" = as the preset says
	}
	addWebhookBody struct {
		renewWebhookBody
		Module string `json:"module"`
		Target string `json:"target"` // the name of a registered workflow
		webhookTerms
	}
	updateWebhookBody struct {
		webhookBody
		Module string `json:"module,omitempty"` // together with target
		Target string `json:"target,omitempty"`
		webhookTerms
	}
	hookQuery struct {
		Secret string `json:"secret,omitempty"` // unless a header has it, or a signature
	}
	createAlertBody struct {
		WorkspaceID string   `json:"workspaceId,omitempty"` // absent for an alert of all workspaces
		Name        string   `json:"name"`
		Workflow    string   `json:"workflow,omitempty"` // module/target; absent = all
		On          []string `json:"on"`                 // failed, recovered, not-started, not-finished, question, node, disk
		After       int64    `json:"after,omitempty"`    // milliseconds that it has to last; absent = as usual
		To          string   `json:"to"`                 // where notices go; 'coflux help alerts create' lists the forms
		changing
	}
	alertBody struct {
		WorkspaceID string `json:"workspaceId,omitempty"` // absent for an alert of all workspaces
		Name        string `json:"name"`
	}
	testAlertBody struct {
		WorkspaceID string `json:"workspaceId,omitempty"` // absent for an alert of all workspaces
		Name        string `json:"name"`
		TimeoutMs   int64  `json:"timeoutMs,omitempty"` // how long to wait for the delivery, at most 25,000; 0 = not at all
	}
	deployBody struct {
		WorkspaceID string          `json:"workspaceId"`
		Name        string          `json:"name"`                  // letters, digits, dots, _ and -, at most 63
		Bundle      string          `json:"bundle"`                // the key of the blob that has the code: a tar, compressed with zstd, whose paths are those of the modules
		Modules     []string        `json:"modules"`               // to import
		Expects     int             `json:"expects,omitempty"`     // the version that is current as far as you know, 0 for none; if it is another one by now, nothing changes
		Environment json.RawMessage `json:"environment,omitempty"` // how the Python environment is made; if it is left out, each node uses its own
		Replace     bool            `json:"replace,omitempty"`     // take over modules that another deployment or a node by itself serves, for new runs
		Script      bool            `json:"script,omitempty"`      // a single file that is sent only to be run: its schedules do not start, and it is removed when the workspace has 100 deployments
		Repair      bool            `json:"repair,omitempty"`      // the code is a repair that the project may lack; 'coflux deploy' warns before it undoes that
		renames
		changing
	}
	renames struct {
		ConfirmRenames bool `json:"confirmRenames,omitempty"` // if a trigger looks renamed, refuse with trigger_renamed; the details map new names to old ones
		CarryOver      bool `json:"carryOver,omitempty"`      // give a trigger that looks renamed the state and pause of the old one
	}
	rollbackBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		Version     int    `json:"version,omitempty"` // to go back to; if it is left out, the newest one whose code differs from the current
		Expects     int    `json:"expects,omitempty"` // as for a deployment, but may be left out
		renames
		changing
	}
	removeDeploymentBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		changing
	}
	setSecretBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`  // of the environment variable that it becomes
		Value       string `json:"value"` // at least 8 characters, at most 32 KiB
		changing
	}
	setConcurrencyBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`            // that executions need; customer:{id} stands for all customers that have no limit of their own
		Limit       int    `json:"limit,omitempty"` // from 0
		Rate        string `json:"rate,omitempty"`  // instead of a limit: how many may start in a time, such as 10/m or 100/15m
		changing
	}
	clearConcurrencyBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		changing
	}
	deleteSecretBody struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		changing
	}
	setHistoryBody struct {
		WorkspaceID    string `json:"workspaceId,omitempty"`    // if it is left out: what holds for all workspaces without a setting of their own
		Workflow       string `json:"workflow,omitempty"`       // MODULE/TARGET: only keepMs and keepRuns, and only for this workflow of the workspace
		ArchiveAfterMs int64  `json:"archiveAfterMs,omitempty"` // archive finished runs after so many ms; always of the whole mesh
		KeepMs         int64  `json:"keepMs,omitempty"`         // remove runs so many ms after their end
		KeepRuns       int64  `json:"keepRuns,omitempty"`       // keep the newest so many runs
		KeepBytes      int64  `json:"keepBytes,omitempty"`      // keep the newest runs that take so many bytes together
	}
	removeNodeBody struct {
		Node      string `json:"node"`                // its id or name
		Destroyed bool   `json:"destroyed,omitempty"` // its disk is lost: do not wait for what only this node had
		Action    string `json:"action,omitempty"`    // look: only tell how far the removal is; cancel: let the node stay
	}
	loseNodeBody struct {
		Node string `json:"node"` // its id or name
	}
	drainNodeBody struct {
		Node string `json:"node"`           // its id or name
		Back bool   `json:"back,omitempty"` // end the drain
	}
	joinTokenBody struct {
		Uses int `json:"uses,omitempty"` // how many machines may join with it; default 10
		TTL  int `json:"ttl,omitempty"`  // seconds until it expires; default 3600
	}
	leaseBody struct {
		Lease int64 `json:"lease,omitempty"` // ms; 0 = the default
	}
	workerDiedBody struct {
		SessionID string `json:"sessionId"`
	}
	holdBody struct {
		Keys []string `json:"keys"` // at most 10,000
	}
	postLogsBody struct {
		Messages []postedLog `json:"messages"`
		Batch    string      `json:"batch,omitempty"` // a batch that comes again with the same id is kept once
	}
	postedLog struct {
		RunID       string                     `json:"runId"`
		ExecutionID string                     `json:"executionId"`
		WorkspaceID string                     `json:"workspaceId,omitempty"`
		Timestamp   int64                      `json:"timestamp,omitempty"` // ms since 1970; now if it is left out
		Level       int                        `json:"level,omitempty"`     // 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
		Template    *string                    `json:"template,omitempty"`  // the text, with {name} for values
		Values      map[string]json.RawMessage `json:"values,omitempty"`
		Origin      string                     `json:"origin,omitempty"` // with seq: what tells a line that comes twice
		Seq         uint64                     `json:"seq,omitempty"`
	}
	postMetricsBody struct {
		Entries []any  `json:"entries"`
		Batch   string `json:"batch,omitempty"` // a batch that comes again with the same id is kept once
	}
	postedPoint struct {
		Key   string  `json:"key"`
		Value float64 `json:"value"`
		At    float64 `json:"at"` // the place on the x axis
		postedEntry
	}
	postedDefinition struct {
		Metric json.RawMessage `json:"metric"` // as workers of this version send it
		postedEntry
	}
	postedEntry struct {
		RunID       string `json:"runId"`
		ExecutionID string `json:"executionId"`
		WorkspaceID string `json:"workspaceId,omitempty"`
		Timestamp   int64  `json:"timestamp,omitempty"` // ms since 1970; now if it is left out
		Origin      string `json:"origin,omitempty"`    // with seq: what tells an entry that comes twice
		Seq         uint64 `json:"seq,omitempty"`
	}
)

// The parameters of queries.
type (
	// readQuery has the parameter of all reads.
	readQuery struct {
		Consistency string `json:"consistency,omitempty"` // stale: answer from this node's own copy, also without a majority. The header Coflux-Stale-For says how old it may be, in ms
	}
	triggersQuery struct {
		Name string `json:"name,omitempty"` // only this trigger
	}
	schedulesQuery struct {
		Name string `json:"name,omitempty"` // only this schedule, with the status of all its runs
		readQuery
	}
	usualQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Workflow    string `json:"workflow"` // its name, or module/name
	}
	daysQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Workflow    string `json:"workflow,omitempty"` // its name, or module/name
		Days        int64  `json:"days,omitempty"`     // 1 to 90, 30 if not given
		Timezone    string `json:"timezone,omitempty"` // for example Europe/Berlin; UTC if not given
	}
	costsQuery struct {
		WorkspaceID string `json:"workspaceId"`
		By          string `json:"by,omitempty"`       // workflow, task, run, person, node, label, or label:NAME; workflow if not given
		RunID       string `json:"runId,omitempty"`    // only this run, whatever else selects runs
		Since       int64  `json:"since,omitempty"`    // runs that were created then or later, ms; 30 days before until if not given
		Until       int64  `json:"until,omitempty"`    // and earlier than this
		Workflow    string `json:"workflow,omitempty"` // this and the next two as for /api/runs
		Status      string `json:"status,omitempty"`
		Search      string `json:"search,omitempty"`
		Limit       int    `json:"limit,omitempty"` // of the rows; 100 if not given, and none for the file
		readQuery
	}
	dueTimesQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Hours       int64  `json:"hours,omitempty"` // 1 to 744, 24 if not given
	}
	scheduleTimesQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Name        string `json:"name"`
		Count       int    `json:"count,omitempty"` // 1 to 1000; 10 if it is left out
		readQuery
	}
	runsQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Limit       int    `json:"limit,omitempty"`  // 1 to 500; 50 if it is left out
		Before      string `json:"before,omitempty"` // the cursor of an earlier page: go on behind it
		// one or more, with commas: queued, running, waiting (for a person), completed, failed (with the abandoned ones), cancelled, abandoned
		Status   string `json:"status,omitempty"`
		Workflow string `json:"workflow,omitempty"` // module/name, or the name alone
		Since    int64  `json:"since,omitempty"`    // created then or later, ms
		Until    int64  `json:"until,omitempty"`    // created earlier, ms
		Search   string `json:"search,omitempty"`   // words that they must have: in ids, arguments, errors, and titles of questions. by:ann, node:alpha and schedule:nightly name who started them, and where they ran. "Two words" belong together
		// also count the runs of so many last hours by their status, at most 168. Of the other parameters, only workflow matters for this
		Hours int `json:"hours,omitempty"`
		readQuery
	}
	awaitQuery struct {
		WorkspaceID string `json:"workspaceId"`
		RunID       string `json:"runId"`
		TimeoutMs   int    `json:"timeoutMs,omitempty"` // at most 300,000; 30,000 if it is left out
		readQuery
	}
	streamQuery struct {
		WorkspaceID string `json:"workspaceId"`
		StreamID    string `json:"streamId"`
		From        int64  `json:"from,omitempty"`      // the number of the first item that is wanted, 0 if it is left out
		TimeoutMs   int    `json:"timeoutMs,omitempty"` // at most 300,000; 30,000 if it is left out
		readQuery
	}
	shownStreamQuery struct {
		Before int64 `json:"before,omitempty"` // show the items before the one with this number; the newest if it is left out
		readQuery
	}
	whyQuery struct {
		WorkspaceID string `json:"workspaceId"`
		RunID       string `json:"runId"`
		Step        int    `json:"step,omitempty"` // the whole run if it is left out
		readQuery
	}
	queueQuery struct {
		Limit int `json:"limit,omitempty"` // at most 10,000. The header Coflux-Left-Off says how many more there are
		readQuery
	}
	authorityQuery struct {
		// what the SHA-256 of the certificate begins with, 32 digits in hex, as tokens name it; if it is left out, or unknown: the present one
		Mesh string `json:"mesh,omitempty"`
	}
	traceQuery struct {
		Execution string `json:"execution"`
	}
	searchQuery struct {
		WorkspaceID string `json:"workspaceId"`
		Query       string `json:"query"` // beginnings of the words in the names
		readQuery
	}
	logsQuery struct {
		Run string `json:"run"`
		entriesQuery
		lineQuery
		Last     int    `json:"last,omitempty"`     // the newest so many lines, at most 1000, instead of the first ones; they are in the order of time
		Before   string `json:"before,omitempty"`   // with last: the field earlier of a page, for the lines before it
		Patience int    `json:"patience,omitempty"` // after so many ms, at most 10000, a search answers with what it has found and how far it has come, instead of a refusal
	}
	logTextQuery struct {
		Run string `json:"run"`
		lineQuery
		Execution  string `json:"execution,omitempty"`  // only of this execution, or of this step
		Workspaces string `json:"workspaces,omitempty"` // only of these workspaces: ids, separated by commas
		From       int    `json:"from,omitempty"`       // only what was stored since then, ms since 1970
	}
	lineQuery struct {
		Level int    `json:"level,omitempty"` // only lines of this level or above: 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
		Grep  string `json:"grep,omitempty"`  // only lines that match this regular expression (RE2), with or without the codes that colour their text
		Steps string `json:"steps,omitempty"` // only of the step with this number, and of all that it has called; NUMBER/MODULE/TARGET: only of its calls of one target, and of what these have called
		Until int    `json:"until,omitempty"` // only what was stored before then, ms since 1970
	}
	metricsQuery struct {
		Run string `json:"run,omitempty"` // without run and execution, the reply is the text that Prometheus reads
		entriesQuery
		Keys string `json:"keys,omitempty"` // only these metrics, separated by commas
	}
	entriesQuery struct {
		Execution  string `json:"execution,omitempty"`  // only of this execution, or of this step
		Workspaces string `json:"workspaces,omitempty"` // only of these workspaces: ids, separated by commas
		From       int    `json:"from,omitempty"`       // only what was stored since then, ms since 1970
		After      string `json:"after,omitempty"`      // the cursor of an earlier page: go on behind it
		Cursor     string `json:"cursor,omitempty"`     // the same for a stream: the field cursor of the last event
	}
	auditQuery struct {
		Since int64  `json:"since,omitempty"` // only what is not older, in milliseconds since 1970
		Who   string `json:"who,omitempty"`   // only what the token of this name or id was used for
		Limit int    `json:"limit,omitempty"` // only the newest: 1000 if not given, at most 10000
	}
	backupQuery struct {
		Base     string `json:"base,omitempty"`     // the id of an earlier backup, whose blobs are left out
		BaseName string `json:"baseName,omitempty"` // what the file of that backup is called
		Without  string `json:"without,omitempty"`  // the key of a blob with the keys of what that backup has
	}
)

type deskStartBody struct {
	RequestID   string                     `json:"requestId,omitempty"` // a ULID; a repeat with the same one starts no second run
	WorkspaceID string                     `json:"workspaceId"`
	Module      string                     `json:"module"`
	Target      string                     `json:"target"`
	Values      map[string]json.RawMessage `json:"values,omitempty"` // the arguments by name. Files have to be the caller's own uploads
}

type deskRunBody struct {
	RunID string `json:"runId"`
}

type deskFileQuery struct {
	Link  string `json:"link,omitempty"` // what open_link has answered, in a browser; all requests of the desk take it
	RunID string `json:"runId"`
	Key   string `json:"key"`           // as the document of the run has it
	PDF   string `json:"pdf,omitempty"` // if present, the file is sent as a PDF for the browser to display
	blobQuery
}

type blobQuery struct {
	Page string `json:"page,omitempty"` // if present, the content is sent as a sandboxed HTML page
}

type deskMailBody struct {
	RunID string `json:"runId"`
	To    string `json:"to"`           // one mail address
	At    string `json:"at,omitempty"` // the path below which a proxy has the page, for the link in the mail
}

type openLinkBody struct {
	Token string `json:"token"` // what the link has behind its #
}

type uploadQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"` // of the file, without a directory
}
