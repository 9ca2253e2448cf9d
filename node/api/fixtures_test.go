package api

import (
	"bytes"
	"cmp"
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
	"github.com/coflux-mesh/coflux/scheduler"
)

// things are what requests call one thing of each kind, by the names of fields and parameters.
// Something that takes another form than a text has it.
type things map[string]any

// furnish fills a workspace with one thing of each kind. All that people name or write there has
// the word in it.
func (m *memory) furnish(workspace, word string) things {
	m.t.Helper()
	w := m.must(&scheduler.CreateWorkspace{Project: "default", Name: workspace, Ensure: true}).WorkspaceID
	base := m.must(&scheduler.CreateWorkspace{Project: "default", Name: workspace + "-base", Ensure: true}).WorkspaceID
	text := func(of string) state.Value { return state.Value{Data: []byte(`"` + word + " " + of + `"`)} }
	name, module, session, worker := word+"_name", word+".flows", "S"+workspace, "Sworker"+workspace
	tags := state.Tags{"customer": {word}}
	targets := []state.DeclaredTarget{workflowTarget(module, word+"_flow"), taskTarget(module, word+"_task")}
	open := func(id, node string) {
		m.must(&scheduler.OpenSession{Session: id, Project: "default", Workspace: workspace, Node: node, NodeName: node, Boot: "1", Slots: 9, Targets: targets, Provides: tags, Schema: state.Introduced.Supports()})
		m.must(&scheduler.SeeMember{ID: node, Name: node, Schema: state.Introduced.Supports()})
		serves := map[state.Class]bool{}
		for _, t := range targets {
			serves[state.Class{Workspace: w, Module: t.Module, Target: t.Name, Type: t.Type}] = true
		}
		m.mu.Lock()
		m.soft.Sessions[id] = scheduler.SoftSession{Serves: serves}
		m.mu.Unlock()
	}
	open(session, "n-"+workspace)
	m.register(w, module, map[string]apitype.Definition{word + "_flow": {Instruction: ptr(word), Requires: tags, Trigger: json.RawMessage(`{"kind":"function","what":["` + word + `"],"every":1000}`)}})

	argument := text("argument")
	argument.References = []state.Reference{{Kind: "fragment", Format: "bytes", BlobKey: blob.KeyOf([]byte("content of " + workspace))}}
	root := m.submit(w, module, word+"_flow", argument)
	m.give(root.RunID, scheduler.Unlimited("anonymous"))
	m.must(&scheduler.SetSecret{Workspace: w, Name: notify.DeskSecret, Sealed: m.secrets.Seal(w, notify.DeskSecret, "smtp://localhost/?from=desk@example.com")})
	execution := root.ExecutionID
	step := m.must(&scheduler.SubmitStep{Session: session, Parent: execution, Number: 1, Module: module, Target: word + "_task", Type: state.TypeTask, Arguments: []state.Value{text("argument")}}).ExecutionID
	m.finish(session, step, state.Result{Type: state.ResultError, Error: &state.Error{Type: word, Message: word}})
	var questions []string
	for n := range int64(2) {
		questions = append(questions, m.must(&scheduler.SubmitInput{Session: session, Execution: execution, Number: 2 + n, Template: word + "?", Title: word, Requires: tags}).InputID)
	}
	m.must(&scheduler.AddDependency{Session: session, Execution: execution, On: questions})
	stream := m.must(&scheduler.OpenStream{Session: session, Execution: execution}).Stream
	m.must(&scheduler.WriteStream{Session: session, Execution: execution, Items: []state.Value{text("item")}})

	open(worker, scheduler.WorkerPrefix+workspace) // now, as it would take what runs above
	m.must(&scheduler.SetLimit{Workspace: w, Name: name, Most: 1})
	m.must(&scheduler.SetCalendar{Name: "bank", Country: new("DE")})
	for _, about := range []string{w, ""} {
		m.must(&scheduler.PutAlert{Workspace: about, Name: name, On: []string{scheduler.AlertFailed}, To: m.secrets.Seal(about, AlertSecret(name), "https://localhost/"+word)})
	}
	m.must(&scheduler.SetSecret{Workspace: w, Name: name, Sealed: m.secrets.Seal(w, name, word)})
	hook := m.must(&scheduler.AddWebhook{Workspace: w, Name: name, Sealed: m.secrets.Seal(w, webhookSecretName(name), plain["secret"].(string)),
		Terms: state.WebhookTerms{Module: module, Target: word + "_flow", PerMinute: 1000, MaxSize: 1000, Signature: "X-Signature"}}).Webhook
	m.must(&scheduler.PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: module, Target: word + "_flow", Cron: "@daily"}})
	for i, bundle := range []string{"aa", "bb"} {
		m.must(&scheduler.Deploy{Workspace: w, Name: name, Expects: i, BlobKey: bundle, Imports: []string{word}, Modules: []scheduler.ModuleManifest{{Module: word}}})
	}
	token, id := m.token(scheduler.RoleRead, 0, workspace)
	m.mu.Lock()
	m.logs.list = append(m.logs.list, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Template: &word})
	m.metrics.list = append(m.metrics.list, journal.Entry{RunID: root.RunID, ExecutionID: execution, WorkspaceID: w, Metric: &journal.Metric{Key: word}})
	m.nodes.doc.Nodes = append(m.nodes.doc.Nodes, apitype.Node{ID: "n-" + workspace, Project: "default", Workspace: workspace, Provides: tags, Modules: []apitype.NodeModule{{Name: module, Error: &word}}})
	m.mu.Unlock()

	content := []byte("content of " + workspace)
	key := blob.KeyOf(content)
	if err := m.blobs.PutKey(m.t.Context(), key, bytes.NewReader(content)); err != nil {
		m.t.Fatal(err)
	}
	return things{
		"workspaceId": w, "workspace": workspace, "baseId": base, "workspaces": w, "module": module, "moduleName": module, "target": word + "_flow", "workflow": module + "/" + word + "_flow",
		"runId": root.RunID, "run": root.RunID, "runIds": []any{root.RunID}, "stepId": root.RunID + ":1", "step": "1", "executionId": execution, "execution": execution,
		"streamId": stream, "stream": stream, "inputId": questions[0], "input": questions[0], "asset": m.asset(session, execution, word),
		"webhook": hook,
		"name":    name, "query": "flows", "sessionId": worker, "worker": worker, "node": "n-" + workspace, "key": key, "keys": []any{key}, "content": string(content), "bundle": key, "externalId": id, "token": token,
	}
}

// asset has an execution make an asset and gives its id.
func (m *memory) asset(session, execution, name string) string {
	m.t.Helper()
	list, err := asset.Encode(asset.List{Name: &name, Entries: map[string]asset.Entry{name + ".txt": {BlobKey: strings.Repeat("ab", 32)}}})
	if err != nil {
		m.t.Fatal(err)
	}
	key := blob.KeyOf(list)
	if err := m.blobs.PutKey(m.t.Context(), key, bytes.NewReader(list)); err != nil {
		m.t.Fatal(err)
	}
	return m.must(&scheduler.PersistAsset{Session: session, Execution: execution, Name: name, Count: 2, Size: 9, BlobKey: key}).Asset.ID
}

// plain are fields that name nothing in a workspace.
var plain = things{
	"arguments": []any{}, "modules": []any{"new"}, "on": []any{"failed"}, "to": "https://localhost", "url": "https://localhost/issuer",
	"secret": "correct horse battery staple",
	"grants": []any{map[string]any{"role": "read"}},
}

// issuerKey is the public key of an issuer, which is not asked for it then.
const issuerKey = `{"keys":[{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM","kid":"1"}]}`

// oneOf are fields of which the description of a route says that one of several is needed, names
// for what must not be there yet, and values of a form of their own. nil stands for what any other
// request has.
var oneOf = map[string]things{
	"POST /api/submit_workflow":  {"workspaceId": nil},
	"POST /api/create_schedule":  {"cron": "@daily", "name": "new"},
	"POST /api/delete_calendar":  {"name": "bank"},
	"POST /api/set_concurrency":  {"limit": 1},
	"POST /api/desk/mail":        {"to": "ann@example.com"},
	"POST /api/set_history":      {"keepRuns": 1},
	"POST /api/add_issuer":       {"audiences": []any{"mesh"}, "keys": json.RawMessage(issuerKey), "url": "https://localhost/new"},
	"POST /api/set_secret":       {"value": "correct horse"},
	"POST /api/create_workspace": {"name": "new"},
	"POST /api/deploy":           {"name": "new"},
	"POST /api/create_alert":     {"name": "new"},
	"POST /api/add_webhook":      {"name": "new"},
	"POST /hooks/{webhook}":      {"secret": nil},
}

// question is a request to a route, with the body as a text.
type question struct{ method, path, body string }

// asker makes requests of the description of a route. They have what it calls required, and the
// fields of oneOf.
type asker struct {
	route route
	value func(field string) any // nil for a field that may have anything of its kind
	also  []string               // optional fields that are to be there, too
	form  int                    // which of several forms is taken, where there are some
	forms int                    // how many there are, at most
}

func (a *asker) ask() question {
	e := a.route
	path := wildcard.ReplaceAllStringFunc(a.route.path, func(place string) string {
		name := strings.Trim(place, "{.}")
		if name == "workspace" { // in bodies, that is its name
			name = "workspaceId"
		}
		text, _ := a.value(name).(string)
		return url.PathEscape(cmp.Or(text, "heap"))
	})
	query := url.Values{}
	for name, value := range a.fields(fieldsOf(e.query)) {
		text, ok := value.(string)
		if !ok {
			number, _ := json.Marshal(value)
			text = string(number)
		}
		query.Set(name, text)
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	if kind, raw := e.body.(content); raw && kind != "" && kind != "*/*" {
		text, _ := a.value("content").(string)
		return question{a.route.method, path, text}
	}
	if e.body == nil || e.body == content("*/*") {
		return question{a.route.method, path, ""}
	}
	body, err := json.Marshal(a.fields(fieldsOf(e.body)))
	if err != nil {
		panic(err)
	}
	return question{a.route.method, path, string(body)}
}

func (a *asker) fields(all []field) map[string]any {
	out := map[string]any{}
	needed := oneOf[a.route.method+" "+a.route.path]
	for _, f := range all {
		value, special := needed[f.name]
		if value != nil {
			out[f.name] = value
		} else if special || f.required || slices.Contains(a.also, f.name) {
			out[f.name] = a.of(f.name, f.schema)
		}
	}
	return out
}

// of returns a value that fits a schema, with no more than it requires.
func (a *asker) of(name string, schema object) any {
	if name == "name" && strings.HasSuffix(a.route.path, "_trigger") { // it has that of its workflow
		name = "workflow"
	}
	if value := a.value(name); value != nil {
		return value
	}
	if ref, ok := schema["$ref"].(string); ok {
		return a.of("", openAPI().schemas.components[ref[strings.LastIndexByte(ref, '/')+1:]].(object))
	}
	if forms, ok := schema["anyOf"].([]object); ok {
		a.forms = max(a.forms, len(forms))
		return a.of("", forms[a.form%len(forms)])
	}
	kind, _ := schema["type"].(string)
	if kinds, ok := schema["type"].([]string); ok {
		kind = kinds[0]
	}
	switch kind {
	case "array":
		return []any{a.of("", schema["items"].(object))}
	case "object":
		out := map[string]any{}
		required, _ := schema["required"].([]string)
		for _, name := range required {
			out[name] = a.of(name, schema["properties"].(object)[name].(object))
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

// mixed gives all requests to a route that name things of one workspace, of the other, or some of
// each. Optional fields are added one by one.
func mixed(to route, one, other things) (all []question) {
	e := to
	also := [][]string{nil}
	for _, f := range slices.Concat(fieldsOf(e.query), fieldsOf(e.body)) {
		if !f.required && one[f.name] != nil {
			also = append(also, []string{f.name})
		}
	}
	for _, optional := range also {
		var names []string // that the request has
		note := func(name string) any {
			if one[name] != nil && !slices.Contains(names, name) {
				names = append(names, name)
			}
			return cmp.Or(one[name], plain[name])
		}
		(&asker{route: to, value: note, also: optional}).ask()
		for choice := range 1 << len(names) {
			pick := func(name string) any {
				if i := slices.Index(names, name); i >= 0 && choice>>i&1 == 1 {
					return other[name]
				}
				return cmp.Or(one[name], plain[name])
			}
			all = append(all, (&asker{route: to, value: pick, also: optional}).ask())
		}
	}
	return all
}

// value gives values to an asker.
func (t things) value(name string) any { return cmp.Or(t[name], plain[name]) }

// furnished returns a node with a workspace that has one thing of each kind.
func furnished(t testing.TB, word string) (*memory, *Server, things) {
	m := clocked(t)
	s, _ := m.server(nil)
	s.Prometheus = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Type", "text/plain") })
	s.Authority = func(trust.Fingerprint) []byte { return nil }
	m.must(&scheduler.AddIssuer{URL: plain["url"].(string), ClientID: "mesh", Grants: []state.Grant{{Role: scheduler.RoleRead, Workspaces: []string{scheduler.Everywhere}}}, Keys: []byte(issuerKey)})
	return m, s, m.furnish("default", word)
}

// notAccepted are routes that refuse what fits their description, and why.
var notAccepted = map[string]string{
	"GET /login/start":           "there is no provider",
	"GET /login/done":            "it sends nobody back",
	"GET /debug/pprof/{name...}": "there is no --pprof",
	"GET /api/worker":            "for WebSockets: TestWorkerConnects",
	"GET /api/audit":             "there is no log",
	"POST /api/lose_node":        "the node is in contact",
	"POST /api/open_link":        "it is not the token of a link",
	"POST /api/rotate_epoch":     "needs the super token",
	"POST /api/rotate_logs":      "likewise",
}

// TestSmallestRequests: each route takes what its description requires, and no more is needed.
func TestSmallestRequests(t *testing.T) {
	t.Parallel()
	for _, to := range routes {
		name := to.method + " " + to.path
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some wait
				for form, forms := 0, 1; form < forms; form++ {
					_, s, all := furnished(t, "shop")
					a := &asker{route: to, value: all.value, form: form}
					q := a.ask()
					forms = a.forms
					rep := ask(s, q.method, q.path, q.body)
					if (rep.Code >= 300) != (notAccepted[name] != "") {
						t.Errorf("%s %s is answered with %d %s", q.path, q.body, rep.Code, rep.Body)
					}
				}
			})
		})
	}
}
