package api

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
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// fieldValues maps field and parameter names to the values that identify one object of each kind in
// a request. Values that are not strings keep their own type.
type fieldValues map[string]any

// populate fills a workspace with one object of each kind. All user-supplied names and content
// contain word.
func (m *memoryNode) populate(workspace, word string) fieldValues {
	m.t.Helper()
	w := m.must(&workspaces.CreateWorkspace{Project: "default", Name: workspace, Ensure: true}).WorkspaceID
	base := m.must(&workspaces.CreateWorkspace{Project: "default", Name: workspace + "-base", Ensure: true}).WorkspaceID
	stringValue := func(suffix string) state.Value { return state.Value{Data: []byte(`"` + word + " " + suffix + `"`)} }
	name, module, session, worker := word+"_name", word+".flows", "S"+workspace, "Sworker"+workspace
	tags := state.Tags{"customer": {word}}
	targets := []state.DeclaredTarget{workflowTarget(module, word+"_flow"), taskTarget(module, word+"_task")}
	openSession := func(id, node string) {
		m.must(&core.OpenSession{Session: id, Project: "default", Workspace: workspace, Node: node, NodeName: node, Boot: "1", Slots: 9, Targets: targets, Provides: tags, Schema: state.Introduced.MaxSchema()})
		m.must(&membership.RecordMember{ID: node, Name: node, Schema: state.Introduced.MaxSchema()})
		serves := map[state.Class]bool{}
		for _, t := range targets {
			serves[state.Class{Workspace: w, Module: t.Module, Target: t.Name, Type: t.Type}] = true
		}
		m.mu.Lock()
		m.soft.Sessions[id] = core.SoftSession{Serves: serves}
		m.mu.Unlock()
	}
	openSession(session, "n-"+workspace)
	m.register(w, module, map[string]apitype.Definition{word + "_flow": {Instruction: ptr(word), Requires: tags, Trigger: json.RawMessage(`{"kind":"function","what":["` + word + `"],"every":1000}`)}})

	argument := stringValue("argument")
	argument.References = []state.Reference{{Kind: "fragment", Format: "bytes", BlobKey: blob.KeyOf([]byte("content of " + workspace))}}
	root := m.submit(w, module, word+"_flow", argument)
	m.setDeskOwner(root.RunID, core.Unlimited("anonymous"))
	m.must(&auth.SetSecret{Workspace: w, Name: notify.DeskSecret, Sealed: m.secrets.Seal(w, notify.DeskSecret, "smtp://localhost/?from=desk@example.com")})
	execution := root.ExecutionID
	step := m.must(&calls.SubmitStep{Session: session, Parent: execution, Number: 1, Module: module, Target: word + "_task", Type: state.TypeTask, Arguments: []state.Value{stringValue("argument")}}).ExecutionID
	m.must(&calls.ClaimOnce{Session: session, Execution: step, Key: blob.KeyOf([]byte("content of " + workspace))}) // the value of every field "key"
	m.finish(session, step, state.Result{Type: state.ResultError, Error: &state.Error{Type: word, Message: word}})
	m.must(&pools.SyncPool{Workspace: w, Name: "gpu", Spec: parsePoolSpec(examplePool), Launcher: "L", LauncherName: word, Sequence: 1})
	m.must(&pools.SyncPool{Workspace: w, Name: "gpu", Spec: parsePoolSpec(examplePool), Launcher: "L", Sequence: 2, Listed: true, ListError: word, Release: true})
	var questions []string
	for n := range int64(2) {
		questions = append(questions, m.must(&calls.SubmitInput{Session: session, Execution: execution, Number: 2 + n, Template: word + "?", Title: word, Requires: tags}).InputID)
	}
	m.must(&calls.AddDependency{Session: session, Execution: execution, On: questions})
	event := m.must(&calls.EmitEvent{EventCall: calls.EventCall{Session: session, Execution: execution, Number: 4, Key: word + " sent"}, Value: stringValue("event")}).Event
	m.must(&calls.AwaitEvent{EventCall: calls.EventCall{Session: session, Execution: execution, Number: 5, Key: word + " awaited"}})
	unknown := m.must(&calls.SubmitStep{Session: session, Parent: execution, Number: 6, Module: module, Target: word + "_task", Type: state.TypeTask, Once: true}).ExecutionID
	m.finish(session, unknown, state.Result{Type: state.ResultTimeout})
	stream := m.must(&core.OpenStream{Session: session, Execution: execution}).Stream
	m.must(&core.WriteStream{Session: session, Execution: execution, Items: []state.Value{stringValue("item")}})

	connection := m.must(&connections.OpenConnection{RequestID: requestIDAt(m.now()), Workspace: w, Name: word + ".ipynb", Python: "3.12"}).RunID
	calls := m.must(&connections.SubmitCalls{Workspace: w, Run: connection, Calls: []calls.SubmitStep{sentTask(1, word+"_done"), sentTask(2, word+"_queued")}}).Executions.IDs
	m.must(&repair.RepairStep{RequestID: requestIDAt(m.now()), Workspace: w, Step: connection + ":2", Result: new(stringValue("result"))})

	openSession(worker, core.WorkerPrefix+workspace) // opened late, so that the worker is not assigned the runs above
	m.must(&core.SetLimit{Workspace: w, Name: name, Most: 1})
	m.must(&schedules.SetCalendar{Name: "bank", Country: new("DE")})
	for _, scope := range []string{w, ""} {
		m.must(&alerts.PutAlert{Workspace: scope, Name: name, On: []string{alerts.AlertFailed}, To: m.secrets.Seal(scope, AlertSecret(name), "https://localhost/"+word)})
	}
	m.must(&auth.SetSecret{Workspace: w, Name: name, Sealed: m.secrets.Seal(w, name, word)})
	m.must(&core.SetVariable{Workspace: w, Name: name, Value: stringValue("state")})
	hook := m.must(&triggers.AddWebhook{Workspace: w, Name: name, Sealed: m.secrets.Seal(w, webhookSecretName(name), genericValues["secret"].(string)),
		Terms: state.WebhookConfig{Module: module, Target: word + "_flow", PerMinute: 1000, MaxSize: 1000, Signature: "X-Signature"}}).Webhook
	m.must(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: module, Target: word + "_flow", Cron: "@daily"}})
	for i, bundle := range []string{"aa", "bb"} {
		m.must(&deployments.Deploy{Workspace: w, Name: name, Expects: i, BlobKey: bundle, Imports: []string{word}, Modules: []core.ModuleManifest{{Module: word}}})
	}
	token, id := m.token(core.RoleRead, 0, workspace)
	m.mu.Lock()
	m.logs.list = append(m.logs.list, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Template: &word})
	m.metrics.list = append(m.metrics.list, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Metric: &journal.Metric{Key: word}})
	m.nodes.doc.Nodes = append(m.nodes.doc.Nodes, apitype.Node{ID: "n-" + workspace, Project: "default", Workspace: workspace, Provides: tags, Modules: []apitype.NodeModule{{Name: module, Error: &word}}})
	m.nodes.diagnostics = append(m.nodes.diagnostics, apitype.NodeDiagnostics{ID: "n-" + workspace, ImportErrors: map[string]string{module: word}})
	m.mu.Unlock()

	content := []byte("content of " + workspace)
	key := blob.KeyOf(content)
	if err := m.blobs.PutKey(m.t.Context(), key, bytes.NewReader(content)); err != nil {
		m.t.Fatal(err)
	}
	return fieldValues{
		"workspaceId": w, "workspace": workspace, "baseId": base, "workspaces": w, "module": module, "moduleName": module, "target": word + "_flow", "workflow": module + "/" + word + "_flow",
		"runId": root.RunID, "run": root.RunID, "beforeRunId": root.RunID, "runIds": []any{root.RunID}, "stepId": root.RunID + ":1", "step": "1", "executionId": execution, "execution": execution,
		"unknownStep": strings.TrimSuffix(unknown, ":1"),
		"streamId":    stream, "stream": stream, "inputId": questions[0], "input": questions[0], "asset": m.asset(session, execution, word),
		"webhook": hook, "eventId": state.EventID(event), "connection": connection, "executionIds": []any{calls[0], calls[1]},
		"name": name, "query": "flows", "sessionId": worker, "worker": worker, "node": "n-" + workspace, "key": key, "keys": []any{key}, "content": string(content), "bundle": key, "externalId": id, "token": token,
	}
}

// requestIDAt returns a new request ID for a log time.
func requestIDAt(ms int64) string { return ulid.MustNew(uint64(ms), rand.Reader).String() }

// sentTask returns a call of a task with sent code.
func sentTask(number int64, name string) calls.SubmitStep {
	code := &state.SentCode{ID: state.SentCodeOffer("3.12").Code, Program: state.Value{Data: []byte("null")}, Digest: "d"}
	return calls.SubmitStep{Number: number, Module: "__main__", Target: name, Type: state.TypeTask, Sent: code}
}

// sentCall returns a call with sent code, as a client encodes it.
func sentCall(kind state.TargetType) object {
	return object{"number": 9, "options": object{"module": "__main__", "target": "f", "type": kind, "sent": object{}}, "arguments": []any{},
		"code": object{"program": `{"data":null}`, "digest": "d", "processGroup": "g"}}
}

// asset creates an asset from an execution and returns its ID.
func (m *memoryNode) asset(session, execution, name string) string {
	m.t.Helper()
	list, err := asset.Encode(asset.List{Name: &name, Entries: map[string]asset.Entry{name + ".txt": {BlobKey: strings.Repeat("ab", 32)}}})
	if err != nil {
		m.t.Fatal(err)
	}
	key := blob.KeyOf(list)
	if err := m.blobs.PutKey(m.t.Context(), key, bytes.NewReader(list)); err != nil {
		m.t.Fatal(err)
	}
	return m.must(&core.PersistAsset{Session: session, Execution: execution, Name: name, Count: 2, Size: 9, BlobKey: key}).Asset.ID
}

// genericValues holds the values of fields that do not refer to an object in a workspace.
var genericValues = fieldValues{
	"arguments": []any{}, "modules": []any{"new"}, "on": []any{"failed"}, "to": "https://localhost", "url": "https://localhost/issuer",
	"secret": "correct horse battery staple",
	"claims": []any{"0123456789abcdef"}, "lifetimeMs": calls.OnceKeyLifetime,
	"grants": []any{map[string]any{"role": "read"}},
	"python": "3.12", "call": sentCall(state.TypeWorkflow), "calls": []any{sentCall(state.TypeTask)},
}

// issuerKey is an issuer's public key. Supplying it keeps the node from contacting the issuer.
const issuerKey = `{"keys":[{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM","kid":"1"}]}`

// routeOverrides holds field values by route. It covers fields of which at least one is required,
// names that must not exist yet, and values with a special format. A nil value selects the default
// fixture value.
var routeOverrides = map[string]fieldValues{
	"POST /api/submit_workflow":   {"workspaceId": nil},
	"POST /api/change_runs":       {"action": "cancel", "cursor": "99999999999999.0.R"},
	"POST /api/inspect_celery":    {"subject": "active", "cursor": "R:1:1"},
	"POST /api/send_event":        {"workspaceId": nil},
	"POST /api/create_schedule":   {"cron": "@daily", "name": "new"},
	"POST /api/set_schedule":      {"cron": "@daily"},
	"POST /api/backfill_schedule": {"from": "1999-01-01", "to": "1999-01-02"},
	"POST /api/delete_calendar":   {"name": "bank"},
	"POST /api/set_concurrency":   {"limit": 1},
	"POST /api/desk/mail":         {"to": "ann@example.com"},
	"POST /api/preview_history":   {"keepValuesMs": 1},
	"POST /api/set_history":       {"keepRuns": 1},
	"POST /api/add_issuer":        {"audiences": []any{"mesh"}, "keys": json.RawMessage(issuerKey), "url": "https://localhost/new"},
	"POST /api/record_once":       {"keys": []any{object{"key": "k"}}},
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

// routeRequest is a request to a route, with the body as a string.
type routeRequest struct{ method, path, body string }

// requestBuilder builds requests from the description of a route. They contain the required fields
// and those in routeOverrides.
type requestBuilder struct {
	route       route
	value       func(field string) any // returns nil if any value of the field's type will do
	extraFields []string               // optional fields to include
	variant     int                    // which alternative to use, if there are several
	numVariants int                    // the maximum number of alternatives
}

func (b *requestBuilder) build() routeRequest {
	e := b.route
	path := wildcard.ReplaceAllStringFunc(b.route.path, func(placeholder string) string {
		name := strings.Trim(placeholder, "{.}")
		if name == "workspace" { // in bodies, this field holds the name
			name = "workspaceId"
		}
		text, _ := b.value(name).(string)
		return url.PathEscape(cmp.Or(text, "heap"))
	})
	query := url.Values{}
	for name, value := range b.fields(fieldsOf(e.query)) {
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
	if contentType, raw := e.body.(content); raw && contentType != "" && contentType != "*/*" {
		text, _ := b.value("content").(string)
		return routeRequest{b.route.method, path, text}
	}
	if e.body == nil || e.body == content("*/*") {
		return routeRequest{b.route.method, path, ""}
	}
	body, err := json.Marshal(b.fields(fieldsOf(e.body)))
	if err != nil {
		panic(err)
	}
	return routeRequest{b.route.method, path, string(body)}
}

func (b *requestBuilder) fields(all []field) map[string]any {
	out := map[string]any{}
	overrides := routeOverrides[b.route.method+" "+b.route.path]
	for _, f := range all {
		value, overridden := overrides[f.name]
		if value != nil {
			out[f.name] = value
		} else if overridden || f.required || slices.Contains(b.extraFields, f.name) {
			out[f.name] = b.minimalValue(f.name, f.schema)
		}
	}
	return out
}

// minimalValue returns a minimal value that satisfies schema.
func (b *requestBuilder) minimalValue(name string, schema object) any {
	if name == "name" && strings.HasSuffix(b.route.path, "_trigger") { // a trigger is named after its workflow
		name = "workflow"
	}
	if name == "runId" && (b.route.path == "/api/submit_calls" || b.route.path == "/api/close_connection") {
		name = "connection"
	}
	if name == "stepId" && b.route.path == "/api/dismiss_outcome" {
		name = "unknownStep"
	}
	if value := b.value(name); value != nil {
		return value
	}
	if ref, ok := schema["$ref"].(string); ok {
		return b.minimalValue("", openAPI().schemas.components[ref[strings.LastIndexByte(ref, '/')+1:]].(object))
	}
	if variants, ok := schema["anyOf"].([]object); ok {
		b.numVariants = max(b.numVariants, len(variants))
		return b.minimalValue("", variants[b.variant%len(variants)])
	}
	kind, _ := schema["type"].(string)
	if kinds, ok := schema["type"].([]string); ok {
		kind = kinds[0]
	}
	switch kind {
	case "array":
		return []any{b.minimalValue("", schema["items"].(object))}
	case "object":
		out := map[string]any{}
		required, _ := schema["required"].([]string)
		for _, name := range required {
			out[name] = b.minimalValue(name, schema["properties"].(object)[name].(object))
		}
		return out
	case "integer", "number":
		return 1
	case "boolean":
		return true
	case "string":
		return "x"
	}
	return object{}
}

// mixedRequests returns all requests to a route that refer to objects in the first workspace, the
// second, or both. Optional fields are added one at a time.
func mixedRequests(rt route, first, second fieldValues) (all []routeRequest) {
	e := rt
	optionalSets := [][]string{nil}
	for _, f := range slices.Concat(fieldsOf(e.query), fieldsOf(e.body)) {
		if !f.required && first[f.name] != nil {
			optionalSets = append(optionalSets, []string{f.name})
		}
	}
	for _, optional := range optionalSets {
		var names []string // the fields of the request
		record := func(name string) any {
			if first[name] != nil && !slices.Contains(names, name) {
				names = append(names, name)
			}
			return cmp.Or(first[name], genericValues[name])
		}
		(&requestBuilder{route: rt, value: record, extraFields: optional}).build()
		for choice := range 1 << len(names) {
			pick := func(name string) any {
				if i := slices.Index(names, name); i >= 0 && choice>>i&1 == 1 {
					return second[name]
				}
				return cmp.Or(first[name], genericValues[name])
			}
			all = append(all, (&requestBuilder{route: rt, value: pick, extraFields: optional}).build())
		}
	}
	return all
}

// value supplies field values to a requestBuilder.
func (t fieldValues) value(name string) any { return cmp.Or(t[name], genericValues[name]) }

// newPopulatedNode returns a node with a workspace that has one object of each kind.
func newPopulatedNode(t testing.TB, word string) (*memoryNode, *Server, fieldValues) {
	m := newClockedNode(t)
	s, _ := m.server(nil)
	s.Prometheus = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Type", "text/plain") })
	s.CACertificate = func(trust.Fingerprint) []byte { return nil }
	m.must(&auth.AddIssuer{URL: genericValues["url"].(string), ClientID: "mesh", Grants: []state.Grant{{Role: core.RoleRead, Workspaces: []string{core.AllWorkspaces}}}, Keys: []byte(issuerKey)})
	return m, s, m.populate("default", word)
}

// notAccepted lists the routes that refuse a request that matches their description, with the
// reason for each.
var notAccepted = map[string]string{
	"GET /login/start":           "no identity provider is configured",
	"GET /login/done":            "no identity provider redirects to it",
	"GET /debug/pprof/{name...}": "--pprof is not set",
	"GET /api/worker":            "requires a WebSocket; see TestWorkerConnects",
	"GET /api/audit":             "the node has no audit log",
	"GET /api/failure_group":     "no run has failed; see TestRetryingRunsAreListed",
	"POST /api/lose_node":        "the node is reachable",
	"POST /api/open_link":        "the token is not a link token",
	"POST /api/rotate_epoch":     "needs the super token",
	"POST /api/rotate_logs":      "needs the super token",
}

// Each route accepts a request with only the fields that its description requires.
func TestMinimalRequests(t *testing.T) {
	t.Parallel()
	for _, rt := range routes {
		name := rt.method + " " + rt.path
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some routes block
				for variant, numVariants := 0, 1; variant < numVariants; variant++ {
					_, s, fixtures := newPopulatedNode(t, "shop")
					builder := &requestBuilder{route: rt, value: fixtures.value, variant: variant}
					q := builder.build()
					numVariants = builder.numVariants
					resp := doRequest(s, q.method, q.path, q.body)
					if (resp.Code >= 300) != (notAccepted[name] != "") {
						t.Errorf("%s %s returned %d %s", q.path, q.body, resp.Code, resp.Body)
					}
				}
			})
		})
	}
}
