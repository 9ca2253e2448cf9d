package api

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
	sorted := slices.SortedFunc(slices.Values(routes), func(a, b route) int {
		return strings.Compare(a.path+" "+a.method, b.path+" "+b.method)
	})
	for _, rt := range sorted {
		// Long polls return immediately in the synctest bubble, and its clock makes times
		// reproducible.
		t.Run(rt.method+" "+rt.path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { got += recordFieldRefusals(t, rt) })
		})
	}
	if *update {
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
func recordFieldRefusals(t *testing.T, rt route) string {
	name := rt.method + " " + rt.path
	m, s, fixtures := fieldRefusalsFixture(t)
	if rt.path == "/api/audit" {
		m.nodes.audit = openAudit(t)
	}
	send := func(q routeRequest) (status int, response string) {
		r, w := httptest.NewRequest(q.method, "http://localhost"+q.path, strings.NewReader(q.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		indexBefore := m.store.Index()
		s.Handler().ServeHTTP(w, r) // not doRequest, which fails the test if an accepted request violates the schema
		if w.Code >= 500 {
			t.Errorf("%s %s: %d %s", q.path, q.body, w.Code, w.Body)
		}
		if m.store.Index() != indexBefore {
			m, s, _ = fieldRefusalsFixture(t) // the fixture's IDs are deterministic
		}
		return w.Code, describeResponse(w)
	}
	// Without run, GET /metrics is the Prometheus endpoint and ignores its other parameters.
	g := &faultGenerator{requestBuilder{route: rt, value: fixtures.value, extraFields: []string{"run"}}}
	valid := g.build()

	var out strings.Builder
	var lastPath, lastResponse string
	record := func(f fault, q routeRequest) {
		status, response := send(q)
		switch {
		case f.change == noFault:
			if status >= 300 && notAccepted[name] == "" {
				t.Errorf("%s: the example of %s is invalid, which would mask its faults; add values to nestedExamples\n%s\n%s",
					name, f.path, q.body, response)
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
	e := routeNamed(name)
	for _, f := range queryFaults(valid.path, fieldsOf(e.query)) {
		record(f, routeRequest{valid.method, f.value.(string), valid.body})
	}
	if fields := fieldsOf(e.body); fields != nil {
		for _, f := range g.objectFaults("", g.fields(fields), fields) {
			if rt.path == "/api/add_issuer" && f.value.(object)["keys"] == nil {
				continue // valid, and would make the node contact the issuer
			}
			record(f, routeRequest{valid.method, valid.path, jsonText(f.value)})
		}
	}
	if lastPath == "" {
		return ""
	}
	return fmt.Sprintf("\n%s\n%s -> %s\n", name, &out, lastResponse)
}

// fieldRefusalsFixture returns a populated node whose workflow has the optional parameter x, the
// name that the generated requests use as a map key.
func fieldRefusalsFixture(t *testing.T) (*memoryNode, *Server, fieldValues) {
	m, s, fixtures := newPopulatedNode(t, "shop")
	m.register(fixtures["workspaceId"].(string), fixtures["module"].(string), map[string]apitype.Definition{
		fixtures["target"].(string): {
			Parameters: []apitype.Parameter{{Name: "x", Optional: true}},
			Trigger:    json.RawMessage(`{"kind":"function","what":["shop"],"every":1000}`),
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
	var doc refusal
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		return fmt.Sprint(w.Code, " ", w.Header().Get("Content-Type"))
	}
	text := fmt.Sprintf("%d %s | %s | %s", w.Code, doc.Code, doc.Message, jsonText(doc.Details))
	if doc.Hint != "" {
		text += " | " + doc.Hint
	}
	return anyULID.ReplaceAllString(text, "<ULID>")
}

func jsonText(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(data)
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
	"string":  {7, false, object{}},
	"integer": {"7", 1.5, false},
	"number":  {"7", false},
	"boolean": {"true", 1},
	"array":   {"x", false, object{}},
	"object":  {"x", false, []any{}},
	"":        {7, "x", false, []any{}, object{}},
}

// nestedExamples holds valid values for the nested fields whose generic values would be refused,
// keyed by the last two elements of the field's path.
var nestedExamples = fieldValues{
	"grants[0].role":     "read",
	"git.commit":         "0123456789abcdef0123456789abcdef01234567",
	"cache.params":       true,
	"defer.params":       true,
	"days[0].date":       "2027-12-24",
	"import.days":        []any{object{"date": "2027-12-24"}},
	"each.values":        []any{1},
	"schedule.cron":      "@daily",
	"trigger.kind":       "function",
	"trigger.every":      60_000,
	"jobs[0].state":      "running",
	"spec.timeLimitMs":   60_000,
	"spec.idleTimeoutMs": 1000,

	"code.program":     `{"data":null}`,
	"call.code":        sentCall(state.TypeWorkflow)["code"],
	"call.options":     sentCall(state.TypeWorkflow)["options"],
	"calls[0].options": object{"module": "m", "target": "t", "type": "task"},
}

// conflictingFields maps a field to the field of the valid request that it cannot be combined with.
var conflictingFields = map[string]string{"each": "cron", "every": "cron", "rate": "limit"}

// queryFaults returns the URL with each parameter missing, empty, and of the wrong type.
func queryFaults(valid string, parameters []field) (out []fault) {
	path, rawQuery, _ := strings.Cut(valid, "?")
	for _, p := range parameters {
		query, _ := url.ParseQuery(rawQuery)
		add := func(change string) { out = append(out, fault{"?" + p.name, change, path + "?" + query.Encode()}) }
		query.Del(p.name)
		add("missing")
		values := []string{""}
		if schemaType(p.schema) == "integer" {
			values = append(values, "x", "1.5")
		}
		for _, value := range values {
			query.Set(p.name, value)
			add(jsonText(value))
		}
	}
	return out
}

// faultGenerator derives faulty request bodies from the schemas of a route.
type faultGenerator struct{ requestBuilder }

// objectFaults returns copies of a valid object, each with a fault in or below one field.
func (g *faultGenerator) objectFaults(prefix string, valid object, fields []field) (out []fault) {
	slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	for _, f := range fields {
		without := maps.Clone(valid)
		delete(without, f.name)
		out = append(out, fault{prefix + f.name, "missing", without})
		out = append(out, wrapFaults(g.faults(prefix+f.name, f.schema), func(value any) any {
			with := maps.Clone(valid)
			with[f.name] = value
			delete(with, conflictingFields[f.name])
			return with
		})...)
	}
	return out
}

// faults returns faulty values for a schema: null, wrong types, and faults in its nested values.
func (g *faultGenerator) faults(path string, schema object) []fault {
	forms := schemaForms(schema)
	out := []fault{{path, "null", nil}}
	for _, value := range wrongValues[schemaType(forms[0])] {
		out = append(out, fault{path, jsonText(value), value})
	}
	for _, form := range forms {
		if items, ok := form["items"].(object); ok && form["minItems"] == 2 { // an apitype.Argument
			out = append(out, wrapFaults(g.faults(path+"[1]", items), func(v any) any { return []any{"json", v} })...)
		} else if ok {
			out = append(out, wrapFaults(g.faults(path+"[0]", items), func(v any) any { return []any{v} })...)
		}
		if values, ok := form["additionalProperties"].(object); ok {
			out = append(out, wrapFaults(g.faults(path+".*", values), func(v any) any { return object{"x": v} })...)
		}
		if properties, ok := form["properties"].(object); ok {
			valid := g.minimalValue("", form).(object)
			var fields []field
			for name, schema := range properties {
				fields = append(fields, field{name: name, schema: schema.(object)})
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
func schemaForms(schema object) (forms []object) {
	if ref, ok := schema["$ref"].(string); ok {
		return schemaForms(openAPI().schemas.components[ref[strings.LastIndexByte(ref, '/')+1:]].(object))
	}
	alternatives, ok := schema["anyOf"].([]object)
	if !ok {
		return []object{schema}
	}
	for _, alternative := range alternatives {
		if alternative["type"] != "null" {
			forms = append(forms, schemaForms(alternative)...)
		}
	}
	return forms
}

// schemaType returns the type of a schema, ignoring null, or "" if it allows any.
func schemaType(schema object) string {
	if kinds, ok := schema["type"].([]string); ok {
		return kinds[0]
	}
	kind, _ := schema["type"].(string)
	return kind
}
