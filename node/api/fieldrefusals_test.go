package api_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
)

const fieldRefusalsFile = "testdata/field-refusals.txt"

const fieldRefusalsHeader = `# The response of each route to a request that is valid except for one field or query parameter.
# Regenerate with: go test ./node/api -run TestFieldRefusals -update
`

// TestFieldRefusals records how each route responds to a missing, null or wrongly typed field.
// Clients depend on these responses. The requests are generated from the OpenAPI description, so
// new routes and fields are covered automatically.
func TestFieldRefusals(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	got := fieldRefusalsHeader
	sorted := slices.SortedFunc(slices.Values(api.Routes), func(a, b api.Route) int {
		return strings.Compare(a.Path+" "+a.Method, b.Path+" "+b.Method)
	})
	for _, rt := range sorted {
		// Long polls return immediately in the synctest bubble, and its clock makes times
		// reproducible.
		t.Run(rt.Method+" "+rt.Path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { got += recordFieldRefusals(t, rt) })
		})
	}
	if *apitest.Update {
		if err := os.WriteFile(fieldRefusalsFile, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(fieldRefusalsFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Errorf("responses differ from %s (-want +got):\n%s\n"+
			"A changed line may break clients. To accept new fields or an intended change, run:\n"+
			"\tgo test ./node/api -run TestFieldRefusals -update", fieldRefusalsFile, diff)
	}
}

// recordFieldRefusals returns the golden file's section for a route, or "" if it has no fields.
func recordFieldRefusals(t *testing.T, rt api.Route) string {
	name := rt.Method + " " + rt.Path
	m, s, fixtures := fieldRefusalsFixture(t)
	if rt.Path == "/api/audit" {
		m.Nodes.Audit = apitest.OpenAudit(t)
	}
	send := func(q apitest.RouteRequest) (status int, response string) {
		r, w := httptest.NewRequest(q.Method, "http://localhost"+q.Path, strings.NewReader(q.Body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		indexBefore := m.Store.Index()
		s.Handler().ServeHTTP(w, r) // not DoRequest, which fails the test if an accepted request violates the schema
		if w.Code >= 500 {
			t.Errorf("%s %s: %d %s", q.Path, q.Body, w.Code, w.Body)
		}
		if m.Store.Index() != indexBefore {
			m, s, _ = fieldRefusalsFixture(t) // the fixture's IDs are deterministic
		}
		return w.Code, describeResponse(w)
	}
	// Without run, GET /metrics is the Prometheus endpoint and ignores its other parameters.
	g := &faultGenerator{apitest.RequestBuilder{Route: rt, Value: fixtures.Value, ExtraFields: []string{"run"}}}
	valid := g.Build()

	var out strings.Builder
	var lastPath, lastResponse string
	record := func(f fault, q apitest.RouteRequest) {
		status, response := send(q)
		switch {
		case f.change == noFault:
			if status >= 300 && notAccepted[name] == "" {
				t.Errorf("%s: the example of %s is invalid, which would mask its faults; add values to nestedExamples\n%s\n%s",
					name, f.path, q.Body, response)
			}
			return
		case f.path == lastPath && response == lastResponse:
			fmt.Fprintf(&out, ", %s", f.change)
		default:
			if lastPath != "" {
				fmt.Fprintf(&out, " -> %s\n", lastResponse)
			}
			fmt.Fprintf(&out, "  %s: %s", f.path, f.change)
		}
		lastPath, lastResponse = f.path, response
	}
	e := apitest.RouteNamed(name)
	for _, f := range queryFaults(valid.Path, apitest.FieldsOf(e.Query)) {
		record(f, apitest.RouteRequest{Method: valid.Method, Path: f.value.(string), Body: valid.Body})
	}
	if fields := apitest.FieldsOf(e.Body); fields != nil {
		for _, f := range g.objectFaults("", g.Fields(fields), fields) {
			if rt.Path == "/api/add_issuer" && f.value.(apitest.Object)["keys"] == nil {
				continue // valid, and would make the node contact the issuer
			}
			record(f, apitest.RouteRequest{Method: valid.Method, Path: valid.Path, Body: apitest.JSONText(f.value)})
		}
	}
	if lastPath == "" {
		return ""
	}
	return fmt.Sprintf("\n%s\n%s -> %s\n", name, &out, lastResponse)
}

// fieldRefusalsFixture returns a populated node whose workflow has the optional parameter x, the
// name that the generated requests use as a map key.
func fieldRefusalsFixture(t *testing.T) (*apitest.MemoryNode, *api.Server, apitest.FieldValues) {
	m, s, fixtures := apitest.NewPopulatedNode(t, "shop")
	m.Register(fixtures["workspaceId"].(string), fixtures["module"].(string), map[string]apitype.Definition{
		fixtures["target"].(string): {
			Parameters: []apitype.Parameter{{Name: "x", Optional: true}},
			Trigger:    json.RawMessage(`{"kind":"function","what":["new_rows(shop)"],"every":1000}`),
		},
	})
	return m, s, fixtures
}

var anyULID = regexp.MustCompile(`\b[0-7][0-9A-HJKMNP-TV-Z]{25}\b`)

// describeResponse returns the status and, for a refusal, the code, message, details and hint.
func describeResponse(w *httptest.ResponseRecorder) string {
	if w.Code < 400 {
		return fmt.Sprint(w.Code, " accepted")
	}
	var doc apitest.Refusal
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		return fmt.Sprint(w.Code, " ", w.Header().Get("Content-Type"))
	}
	text := fmt.Sprintf("%d %s | %s | %s", w.Code, doc.Code, doc.Message, apitest.JSONText(doc.Details))
	if doc.Hint != "" {
		text += " | " + doc.Hint
	}
	return anyULID.ReplaceAllString(text, "<ULID>")
}

// fault is a value that is valid except at one path.
type fault struct {
	path   string // such as retries.limit, days[0].date or labels.*
	change string // "missing", noFault, or the JSON at the path
	value  any
}

// noFault marks the unchanged example of a nested object, which must be accepted.
const noFault = "valid"

// wrongValues lists, by JSON Schema type, the values to try besides null. A field without a type
// gets one value of each type.
var wrongValues = map[string][]any{
	"string":  {7, false, apitest.Object{}},
	"integer": {"7", 1.5, false},
	"number":  {"7", false},
	"boolean": {"true", 1},
	"array":   {"x", false, apitest.Object{}},
	"object":  {"x", false, []any{}},
	"":        {7, "x", false, []any{}, apitest.Object{}},
}

// nestedExamples holds valid values for the nested fields whose generic values would be refused,
// keyed by the last two elements of the field's path.
var nestedExamples = apitest.FieldValues{
	"grants[0].role":     "read",
	"git.commit":         "0123456789abcdef0123456789abcdef01234567",
	"cache.params":       true,
	"defer.params":       true,
	"days[0].date":       "2027-12-24",
	"import.days":        []any{apitest.Object{"date": "2027-12-24"}},
	"each.values":        []any{1},
	"schedule.cron":      "@daily",
	"trigger.kind":       "function",
	"trigger.every":      60_000,
	"jobs[0].state":      "running",
	"spec.timeLimitMs":   60_000,
	"spec.idleTimeoutMs": 1000,
	"*.toSecret":         "URL",
	"*.limit":            1,

	"code.program":     `{"data":null}`,
	"call.code":        apitest.SentCall(state.TypeWorkflow)["code"],
	"call.options":     apitest.SentCall(state.TypeWorkflow)["options"],
	"calls[0].options": apitest.Object{"module": "m", "target": "t", "type": "task"},
}

// conflictingFields maps a field to the field of the valid request that it cannot be combined with.
var conflictingFields = map[string]string{"each": "cron", "every": "cron", "rate": "limit"}

// queryFaults returns the URL with each parameter missing, empty, and of the wrong type.
func queryFaults(valid string, parameters []apitest.Field) (out []fault) {
	path, rawQuery, _ := strings.Cut(valid, "?")
	for _, p := range parameters {
		query, _ := url.ParseQuery(rawQuery)
		add := func(change string) { out = append(out, fault{"?" + p.Name, change, path + "?" + query.Encode()}) }
		query.Del(p.Name)
		add("missing")
		values := []string{""}
		if schemaType(p.Schema) == "integer" {
			values = append(values, "x", "1.5")
		}
		for _, value := range values {
			query.Set(p.Name, value)
			add(apitest.JSONText(value))
		}
	}
	return out
}

// faultGenerator derives faulty request bodies from the schemas of a route.
type faultGenerator struct{ apitest.RequestBuilder }

// objectFaults returns copies of a valid object, each with a fault in or below one field.
func (g *faultGenerator) objectFaults(prefix string, valid apitest.Object, fields []apitest.Field) (out []fault) {
	slices.SortFunc(fields, func(a, b apitest.Field) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range fields {
		without := maps.Clone(valid)
		delete(without, f.Name)
		out = append(out, fault{prefix + f.Name, "missing", without})
		out = append(out, wrapFaults(g.faults(prefix+f.Name, f.Schema), func(value any) any {
			with := maps.Clone(valid)
			with[f.Name] = value
			delete(with, conflictingFields[f.Name])
			return with
		})...)
	}
	return out
}

// faults returns faulty values for a schema: null, wrong types, and faults in its nested values.
func (g *faultGenerator) faults(path string, schema apitest.Object) []fault {
	forms := schemaForms(schema)
	out := []fault{{path, "null", nil}}
	for _, value := range wrongValues[schemaType(forms[0])] {
		out = append(out, fault{path, apitest.JSONText(value), value})
	}
	for _, form := range forms {
		if items, ok := form["items"].(apitest.Object); ok && form["minItems"] == 2 { // an apitype.Argument
			out = append(out, wrapFaults(g.faults(path+"[1]", items), func(v any) any { return []any{"json", v} })...)
		} else if ok {
			out = append(out, wrapFaults(g.faults(path+"[0]", items), func(v any) any { return []any{v} })...)
		}
		if values, ok := form["additionalProperties"].(apitest.Object); ok {
			out = append(out, wrapFaults(g.faults(path+".*", values), func(v any) any { return apitest.Object{"x": v} })...)
		}
		if properties, ok := form["properties"].(apitest.Object); ok {
			valid := g.MinimalValue("", form).(apitest.Object)
			var fields []apitest.Field
			for name, schema := range properties {
				fields = append(fields, apitest.Field{Name: name, Schema: schema.(apitest.Object)})
				if example, ok := nestedExamples[path[strings.LastIndexByte(path, '.')+1:]+"."+name]; ok {
					valid[name] = example
				}
			}
			out = append(out, fault{path, noFault, valid})
			out = append(out, g.objectFaults(path+".", valid, fields)...)
		}
	}
	return out
}

// wrapFaults puts each faulty value into its container.
func wrapFaults(faults []fault, wrap func(any) any) []fault {
	for i := range faults {
		faults[i].value = wrap(faults[i].value)
	}
	return faults
}

// schemaForms resolves references and returns the alternatives of a schema, without null.
func schemaForms(schema apitest.Object) (forms []apitest.Object) {
	if ref, ok := schema["$ref"].(string); ok {
		return schemaForms(apitest.OpenAPI().Schemas.Components[ref[strings.LastIndexByte(ref, '/')+1:]].(apitest.Object))
	}
	alternatives, ok := schema["anyOf"].([]apitest.Object)
	if !ok {
		return []apitest.Object{schema}
	}
	for _, alternative := range alternatives {
		if alternative["type"] != "null" {
			forms = append(forms, schemaForms(alternative)...)
		}
	}
	return forms
}

// schemaType returns the type of a schema, ignoring null, or "" if it allows any.
func schemaType(schema apitest.Object) string {
	if kinds, ok := schema["type"].([]string); ok {
		return kinds[0]
	}
	kind, _ := schema["type"].(string)
	return kind
}
