package apitest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// FieldValues maps field and parameter names to the values that identify one object of each kind in
// a request. Values that are not strings keep their own type.
type FieldValues map[string]any

// Populate fills a workspace with one object of each kind. All user-supplied names and content
// contain word.
func (m *MemoryNode) Populate(workspace, word string) FieldValues {
	m.T.Helper()
	w := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: workspace, Ensure: true}).WorkspaceID
	base := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: workspace + "-base", Ensure: true}).WorkspaceID
	stringValue := func(suffix string) state.Value { return state.Value{Data: []byte(`"` + word + " " + suffix + `"`)} }
	name, module, session, worker := word+"_name", word+".flows", "S"+workspace, "Sworker"+workspace
	tags := state.Tags{"customer": {word}}
	targets := []state.DeclaredTarget{WorkflowTarget(module, word+"_flow"), TaskTarget(module, word+"_task")}
	openSession := func(id, node string) {
		m.Must(&sessions.OpenSession{Session: id, Project: "default", Workspace: workspace, Node: node, NodeName: node, Boot: "1", Slots: 9, Targets: targets, Provides: tags, Schema: state.Supported.MaxSchema()})
		m.Must(&membership.RecordMember{ID: node, Name: node, Schema: state.Supported.MaxSchema()})
		serves := map[state.Class]bool{}
		for _, t := range targets {
			serves[state.Class{Workspace: w, Module: t.Module, Target: t.Name, Type: t.Type}] = true
		}
		m.Mu.Lock()
		m.Soft.Sessions[id] = query.SoftSession{Serves: serves}
		m.Mu.Unlock()
	}
	openSession(session, "n-"+workspace)
	trigger := json.RawMessage(`{"kind":"function","what":["new_rows(` + word + `)"],"every":1000}`)
	flow := apitype.Definition{Instruction: Ptr(word), Requires: tags, Trigger: trigger}
	flow.Share = []string{"managers:latest"}
	m.Register(w, module, map[string]apitype.Definition{word + "_flow": flow})

	argument := stringValue("argument")
	argument.References = []state.Reference{{Kind: "fragment", Format: "bytes", BlobKey: blob.KeyOf([]byte("content of " + workspace))}}
	root := m.Submit(w, module, word+"_flow", argument)
	m.SetDeskOwner(root.RunID, core.Unlimited("anonymous"))
	m.Must(&auth.SetSecret{Workspace: w, Name: notify.DeskSecret, Sealed: m.Secrets.Seal(w, notify.DeskSecret, "smtp://localhost/?from=desk@example.com")})
	execution := root.ExecutionID
	step := m.Must(&calls.SubmitStep{Session: session, Parent: execution, Number: 1, Module: module, Target: word + "_task", Type: state.TypeTask, Arguments: []state.Value{stringValue("argument")}}).ExecutionID
	onceKey := blob.KeyOf([]byte("content of " + workspace)) // the value of every field "key"
	m.Must(&once.ClaimOnce{Session: session, Execution: step, Key: onceKey})
	m.Finish(session, step, state.Result{Type: state.ResultError, Error: &state.Error{Type: word, Message: word}})
	m.Must(&pools.SyncPool{Workspace: w, Name: "gpu", Spec: machines.ParsePoolSpec(examplePool), Launcher: "L", LauncherName: word, Sequence: 1})
	m.Must(&pools.SyncPool{Workspace: w, Name: "gpu", Spec: machines.ParsePoolSpec(examplePool), Launcher: "L", Sequence: 2, Listed: true, ListError: word, Release: true})
	var questions []string
	for n := range int64(2) {
		questions = append(questions, m.Must(&calls.SubmitInput{Session: session, Execution: execution, Number: 2 + n, Template: word + "?", Title: word, Requires: tags}).InputID)
	}
	m.Must(&calls.AddDependency{Session: session, Execution: execution, On: questions})
	event := m.Must(&calls.EmitEvent{EventCall: calls.EventCall{Session: session, Execution: execution, Number: 4, Key: word + " sent"}, Value: stringValue("event")}).Event
	m.Must(&calls.AwaitEvent{EventCall: calls.EventCall{Session: session, Execution: execution, Number: 5, Key: word + " awaited"}})
	unknown := m.Must(&calls.SubmitStep{Session: session, Parent: execution, Number: 6, Module: module, Target: word + "_task", Type: state.TypeTask, Once: true}).ExecutionID
	m.Finish(session, unknown, state.Result{Type: state.ResultTimeout})
	stream := m.Must(&streams.OpenStream{Session: session, Execution: execution}).Stream
	m.Must(&streams.WriteStream{Session: session, Execution: execution, Items: []state.Value{stringValue("item")}})

	connection := m.Must(&connections.OpenConnection{RequestID: RequestIDAt(m.Now()), Workspace: w, Name: word + ".ipynb", Python: "3.12"}).RunID
	calls := m.Must(&connections.SubmitCalls{Workspace: w, Run: connection, Calls: []calls.SubmitStep{SentTask(1, word+"_done"), SentTask(2, word+"_queued")}}).Executions.IDs
	m.Must(&repair.RepairStep{RequestID: RequestIDAt(m.Now()), Workspace: w, Step: connection + ":2", Result: new(stringValue("result"))})

	openSession(worker, core.WorkerPrefix+workspace) // opened late, so that the worker is not assigned the runs above
	m.Must(&settings.SetLimit{Workspace: w, Name: name, Most: 1})
	m.Must(&schedules.SetCalendar{Name: "bank", Country: new("DE")})
	for _, scope := range []string{w, ""} {
		m.Must(&alerts.PutAlert{Workspace: scope, Name: name, On: []string{alerts.AlertFailed}, To: m.Secrets.Seal(scope, automation.AlertSecret(name), "https://localhost/"+word)})
	}
	m.Must(&auth.SetSecret{Workspace: w, Name: name, Sealed: m.Secrets.Seal(w, name, word)})
	m.Must(&variables.SetVariable{Workspace: w, Name: name, Value: stringValue("state")})
	hook := m.Must(&triggers.AddWebhook{Workspace: w, Name: name, Sealed: m.Secrets.Seal(w, automation.WebhookSecretName(name), GenericValues["secret"].(string)),
		Terms: state.WebhookConfig{Module: module, Target: word + "_flow", PerMinute: 1000, MaxSize: 1000, Signature: "X-Signature"}}).Webhook
	m.Must(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: module, Target: word + "_flow", Cron: "@daily"}})
	for i, bundle := range []string{"aa", "bb"} {
		m.Must(&deployments.Deploy{Workspace: w, Name: name, Expects: i, BlobKey: bundle, Imports: []string{word}, Modules: []core.ModuleManifest{{Module: word}}})
	}
	token, id := m.Token(core.RoleRead, 0, workspace)
	m.Mu.Lock()
	m.Logs.List = append(m.Logs.List, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Template: &word})
	m.Metrics.List = append(m.Metrics.List, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Metric: &journal.Metric{Key: word}})
	m.Nodes.Doc.Nodes = append(m.Nodes.Doc.Nodes, apitype.Node{ID: "n-" + workspace, Project: "default", Workspace: workspace, Provides: tags, Modules: []apitype.NodeModule{{Name: module, Error: &word}}})
	m.Nodes.diagnostics = append(m.Nodes.diagnostics, apitype.NodeDiagnostics{ID: "n-" + workspace, ImportErrors: map[string]string{module: word}})
	m.Mu.Unlock()

	content := []byte("content of " + workspace)
	key := blob.KeyOf(content)
	if err := m.Blobs.PutKey(m.T.Context(), key, bytes.NewReader(content)); err != nil {
		m.T.Fatal(err)
	}
	return FieldValues{
		"workspaceId": w, "workspace": workspace, "baseId": base, "workspaces": w, "module": module, "moduleName": module, "target": word + "_flow", "workflow": module + "/" + word + "_flow",
		"runId": root.RunID, "run": root.RunID, "beforeRunId": root.RunID, "runIds": []any{root.RunID}, "stepId": root.RunID + ":1", "step": "1", "executionId": execution, "execution": execution,
		"unknownStep": strings.TrimSuffix(unknown, ":1"),
		"streamId":    stream, "stream": stream, "inputId": questions[0], "input": questions[0], "asset": m.asset(session, execution, word),
		"webhook": hook, "eventId": state.EventID(event), "connection": connection, "executionIds": []any{calls[0], calls[1]},
		"name": name, "query": "flows", "sessionId": worker, "worker": worker, "node": "n-" + workspace, "key": key, "keys": []any{key}, "content": string(content), "bundle": key, "externalId": id, "token": token,
	}
}

// RequestIDAt returns a new request ID for a log time.
func RequestIDAt(ms int64) string { return ulid.MustNew(uint64(ms), rand.Reader).String() }

// SentTask returns a call of a task with sent code.
func SentTask(number int64, name string) calls.SubmitStep {
	code := &state.SentCode{ID: state.SentCodeOffer("3.12").Code, Program: state.Value{Data: []byte("null")}, Digest: "d"}
	return calls.SubmitStep{Number: number, Module: "__main__", Target: name, Type: state.TypeTask, Sent: code}
}

// SentCall returns a call with sent code, as a client encodes it.
func SentCall(kind state.TargetType) Object {
	return Object{"number": 9, "options": Object{"module": "__main__", "target": "f", "type": kind, "sent": Object{}}, "arguments": []any{},
		"code": Object{"program": `{"data":null}`, "digest": "d", "processGroup": "g"}}
}

// asset creates an asset from an execution and returns its ID.
func (m *MemoryNode) asset(session, execution, name string) string {
	m.T.Helper()
	list, err := asset.Encode(asset.List{Name: &name, Entries: map[string]asset.Entry{name + ".txt": {BlobKey: strings.Repeat("ab", 32)}}})
	if err != nil {
		m.T.Fatal(err)
	}
	key := blob.KeyOf(list)
	if err := m.Blobs.PutKey(m.T.Context(), key, bytes.NewReader(list)); err != nil {
		m.T.Fatal(err)
	}
	return m.Must(&assets.PersistAsset{Session: session, Execution: execution, Name: name, Count: 2, Size: 9, BlobKey: key}).Asset.ID
}

// GenericValues holds the values of fields that do not refer to an object in a workspace.
var GenericValues = FieldValues{
	"arguments": []any{}, "modules": []any{"new"}, "on": []any{"failed"}, "to": "https://localhost", "url": "https://localhost/issuer",
	"secret": "correct horse battery staple",
	"claims": []any{"0123456789abcdef"}, "lifetimeMs": once.OnceKeyLifetime,
	"grants": []any{map[string]any{"role": "read"}},
	"python": "3.12", "call": SentCall(state.TypeWorkflow), "calls": []any{SentCall(state.TypeTask)},
}

// issuerKey is an issuer's public key. Supplying it keeps the node from contacting the issuer.
const issuerKey = `{"keys":[{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM","kid":"1"}]}`

// RouteOverrides holds field values by route. It covers fields of which at least one is required,
// names that must not exist yet, and values with a special format. A nil value selects the default
// fixture value.
var RouteOverrides = map[string]FieldValues{
	"POST /api/submit_workflow":   {"workspaceId": nil},
	"POST /api/change_runs":       {"action": "cancel", "cursor": "99999999999999.0.R"},
	"POST /api/resolve_outcome":   {"noEffect": true},
	"POST /api/inspect_celery":    {"subject": "active", "cursor": "R:1:1"},
	"POST /api/send_event":        {"workspaceId": nil},
	"POST /api/create_schedule":   {"cron": "@daily", "name": "new"},
	"POST /api/set_schedule":      {"cron": "@daily"},
	"POST /api/backfill_periods":  {"outdated": true},
	"POST /api/backfill_schedule": {"from": "1999-01-01", "to": "1999-01-02"},
	"POST /api/delete_calendar":   {"name": "bank"},
	"POST /api/set_concurrency":   {"limit": 1},
	"POST /api/desk/mail":         {"to": "ann@example.com"},
	"POST /api/preview_history":   {"keepValuesMs": 1},
	"POST /api/set_history":       {"keepRuns": 1},
	"POST /api/add_issuer":        {"audiences": []any{"mesh"}, "keys": json.RawMessage(issuerKey), "url": "https://localhost/new"},
	"POST /api/record_once":       {"keys": []any{Object{"key": "k"}}},
	"POST /api/set_secret":        {"value": "correct horse"},
	"POST /api/set_state":         {"value": 7},
	"POST /api/create_workspace":  {"name": "new"},
	"POST /api/deploy":            {"name": "new"},
	"POST /api/create_alert":      {"name": "new"},
	"POST /api/add_webhook":       {"name": "new", "module": nil, "target": nil},
	"POST /hooks/{webhook}":       {"secret": nil},
	"POST /api/sync_pool":         {"name": "gpu", "spec": examplePool},
	"POST /api/enable_pool":       {"name": "gpu"},
	"POST /api/disable_pool":      {"name": "gpu"},
	"POST /api/remove_pool":       {"name": "gpu"},
}

var examplePool = apitype.PoolSpec{Driver: "slurm", Accepts: state.Tags{"gpu": {"true"}}, Concurrency: 1, MaxWorkers: 1, MaxPending: 1, TimeLimitMs: 60_000, IdleTimeoutMs: 1000}

// RouteRequest is a request to a route, with the body as a string.
type RouteRequest struct{ Method, Path, Body string }

// RequestBuilder builds requests from the description of a route. They contain the required fields
// and those in RouteOverrides.
type RequestBuilder struct {
	Route       api.Route
	Value       func(field string) any // returns nil if any value of the field's type will do
	ExtraFields []string               // optional fields to include
	Variant     int                    // which alternative to use, if there are several
	NumVariants int                    // the maximum number of alternatives
}

func (b *RequestBuilder) Build() RouteRequest {
	e := b.Route
	path := wildcard.ReplaceAllStringFunc(b.Route.Path, func(placeholder string) string {
		name := strings.Trim(placeholder, "{.}")
		if name == "workspace" { // in bodies, this field holds the name
			name = "workspaceId"
		}
		text, _ := b.Value(name).(string)
		return url.PathEscape(cmp.Or(text, "heap"))
	})
	query := url.Values{}
	for name, value := range b.Fields(FieldsOf(e.Query)) {
		text, ok := value.(string)
		if !ok {
			encoded, _ := json.Marshal(value)
			text = string(encoded)
		}
		query.Set(name, text)
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	if contentType, raw := e.Body.(api.Content); raw && contentType != "" && contentType != "*/*" {
		text, _ := b.Value("content").(string)
		return RouteRequest{b.Route.Method, path, text}
	}
	if e.Body == nil || e.Body == api.Content("*/*") {
		return RouteRequest{b.Route.Method, path, ""}
	}
	body, err := json.Marshal(b.Fields(FieldsOf(e.Body)))
	if err != nil {
		panic(err)
	}
	return RouteRequest{b.Route.Method, path, string(body)}
}

func (b *RequestBuilder) Fields(all []Field) map[string]any {
	out := map[string]any{}
	overrides := RouteOverrides[b.Route.Method+" "+b.Route.Path]
	for _, f := range all {
		value, overridden := overrides[f.Name]
		if value != nil {
			out[f.Name] = value
		} else if overridden || f.Required || slices.Contains(b.ExtraFields, f.Name) {
			out[f.Name] = b.MinimalValue(f.Name, f.Schema)
		}
	}
	return out
}

// MinimalValue returns a minimal value that satisfies schema.
func (b *RequestBuilder) MinimalValue(name string, schema Object) any {
	isTrigger := strings.HasSuffix(b.Route.Path, "_trigger") || b.Route.Path == "/api/choose_existing"
	if name == "name" && isTrigger { // a trigger is named after its workflow
		name = "workflow"
	}
	if name == "runId" && (b.Route.Path == "/api/submit_calls" || b.Route.Path == "/api/close_connection") {
		name = "connection"
	}
	if name == "stepId" && strings.HasSuffix(b.Route.Path, "_outcome") {
		name = "unknownStep"
	}
	if value := b.Value(name); value != nil {
		return value
	}
	if ref, ok := schema["$ref"].(string); ok {
		return b.MinimalValue("", OpenAPI().Schemas.Components[ref[strings.LastIndexByte(ref, '/')+1:]].(Object))
	}
	if variants, ok := schema["anyOf"].([]Object); ok {
		b.NumVariants = max(b.NumVariants, len(variants))
		return b.MinimalValue("", variants[b.Variant%len(variants)])
	}
	kind, _ := schema["type"].(string)
	if kinds, ok := schema["type"].([]string); ok {
		kind = kinds[0]
	}
	switch kind {
	case "array":
		return []any{b.MinimalValue("", schema["items"].(Object))}
	case "object":
		out := map[string]any{}
		required, _ := schema["required"].([]string)
		for _, name := range required {
			out[name] = b.MinimalValue(name, schema["properties"].(Object)[name].(Object))
		}
		return out
	case "integer", "number":
		return 1
	case "boolean":
		return true
	case "string":
		return "x"
	}
	return Object{}
}

// Value supplies field values to a RequestBuilder.
func (t FieldValues) Value(name string) any { return cmp.Or(t[name], GenericValues[name]) }

// NewPopulatedNode returns a node with a workspace that has one object of each kind.
func NewPopulatedNode(t testing.TB, word string) (*MemoryNode, *api.Server, FieldValues) {
	m := NewClockedNode(t)
	s, _ := m.Server(nil)
	s.Prometheus = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Type", "text/plain") })
	s.CACertificate = func(trust.Fingerprint) []byte { return nil }
	m.Must(&auth.AddIssuer{URL: GenericValues["url"].(string), ClientID: "mesh", Grants: []state.Grant{{Role: core.RoleRead, Workspaces: []string{query.AllWorkspaces}}}, Keys: []byte(issuerKey)})
	return m, s, m.Populate("default", word)
}
