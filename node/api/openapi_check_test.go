package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// commonParameters are accepted by many routes, whether or not a route's description lists them.
var commonParameters = []string{"project", "consistency", "link"}

// checkDescribed validates a request and its response against the OpenAPI document. It is called
// for every request that doRequest sends.
func checkDescribed(t testing.TB, r *http.Request, body string, w *httptest.ResponseRecorder) {
	t.Helper()
	e := routeNamed(r.Method + " " + r.Pattern)
	mediaType, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";")
	if e == nil && w.Code < 300 && isRoute(r.URL.Path) && r.Method != http.MethodOptions && r.Method != http.MethodHead {
		t.Errorf("%s %s was handled by %q, which is not described", r.Method, r.URL.Path, r.Pattern)
	}
	if e == nil || mediaType == "text/event-stream" || r.Method == http.MethodHead {
		return
	}
	operation := "/paths/" + strings.NewReplacer("...", "", "~", "~0", "/", "~1").Replace(r.Pattern) + "/" + strings.ToLower(r.Method)
	if w.Code >= 300 {
		if mediaType == "application/json" && r.Pattern != "/readyz" {
			checkSchema(t, operation+"/responses/default/content/application~1json/schema", "the error response of "+e.name(), w.Body.String())
		}
		return
	}
	for name := range r.URL.Query() {
		described := slices.ContainsFunc(fieldsOf(e.query), func(f field) bool { return f.name == name })
		if !described && !slices.Contains(commonParameters, name) {
			t.Errorf("%s accepted the parameter %q, which its row in routes.go does not describe", e.name(), name)
		}
	}
	if (e.reply == nil) != (w.Code == http.StatusNoContent) {
		t.Errorf("%s responded with %d, which does not match its row in routes.go", e.name(), w.Code)
	}
	if mediaType == "application/json" {
		checkSchema(t, operation+"/responses/200/content/application~1json/schema", "the response of "+e.name(), w.Body.String())
	}
	if _, isContent := e.body.(content); e.body != nil && !isContent {
		checkSchema(t, operation+"/requestBody/content/application~1json/schema", "a request that was accepted by "+e.name(), body)
	}
}

// checkSchema validates a JSON string against the schema at a JSON pointer in the document.
func checkSchema(t testing.TB, pointer, subject, text string) {
	t.Helper()
	schema, err := strictCompiler()(pointer)
	if err != nil {
		t.Errorf("%s is not described: %v", subject, err)
		return
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err == nil {
		err = schema.Validate(value)
	}
	if err != nil {
		t.Errorf("%s does not match its schema: %v\n%.1000s", subject, err, text)
	}
}

// strictCompiler returns a function that compiles the document's schemas so that objects allow only
// the described fields.
var strictCompiler = sync.OnceValue(func() func(pointer string) (*jsonschema.Schema, error) {
	data, err := json.Marshal(openAPI().document)
	if err != nil {
		panic(err)
	}
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(string(data)))
	if err != nil {
		panic(err)
	}
	closeObjects(doc)
	var mu sync.Mutex // guards the compiler
	c := jsonschema.NewCompiler()
	if err := c.AddResource("openapi.json", doc); err != nil {
		panic(err)
	}
	return func(pointer string) (*jsonschema.Schema, error) {
		mu.Lock()
		defer mu.Unlock()
		return c.Compile("openapi.json#" + pointer)
	}
})

func closeObjects(v any) {
	switch v := v.(type) {
	case object:
		if _, isObject := v["properties"].(object); isObject && v["type"] == "object" && v["additionalProperties"] == nil {
			v["additionalProperties"] = false
		}
		for _, child := range v {
			closeObjects(child)
		}
	case []any:
		for _, child := range v {
			closeObjects(child)
		}
	}
}

// TestFieldsAreDescribed checks that the fields and parameters that handlers still read by name
// exist in the request types.
func TestFieldsAreDescribed(t *testing.T) {
	t.Parallel()
	known := map[string]bool{"project": true, "schedule": true, "watch": true} // a parameter of every request; parts of a registered workflow
	for _, sec := range sections {
		for _, e := range sec.routes {
			for _, requestType := range []any{e.query, e.body} {
				for _, f := range fieldsOf(requestType) {
					known[f.name] = true
				}
			}
		}
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	readPattern := regexp.MustCompile(`\b(?:b\.(?:RequiredString|String|Field|Has|Millis)\(|Param\((?:query|r\.URL\.Query\(\)), |Query\(\)\.Get\()"(\w+)"`)
	found := 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range readPattern.FindAllStringSubmatch(string(source), -1) {
			found++
			if !known[m[1]] {
				t.Errorf("%s reads the field or parameter %q, which no request type declares", file, m[1])
			}
		}
	}
	if found < 20 {
		t.Errorf("only %d field reads were found: does the regular expression still match the handlers?", found)
	}
}

// TestRequiredFields checks that a request is refused if it omits a field that the OpenAPI document
// marks as required. (set_history and preview_history require any one of their fields.)
func TestRequiredFields(t *testing.T) {
	t.Parallel()
	s, _ := newMemoryNode(t).server(nil)
	for _, sec := range sections {
		for _, e := range sec.routes {
			if _, raw := e.body.(content); raw || e.body == nil || strings.HasSuffix(e.name(), "_history") || !strings.HasPrefix(e.name(), "POST ") {
				continue
			}
			w := doRequest(s, "POST", strings.TrimPrefix(e.name(), "POST "), "{}")
			var refusal struct{ Details map[string]string }
			_ = json.Unmarshal(w.Body.Bytes(), &refusal)
			for _, f := range fieldsOf(e.body) {
				if _, overridden := routeOverrides[e.name()][f.name]; overridden && !f.required {
					continue // one of several alternative fields is required
				}
				if missing := refusal.Details[f.name] != ""; missing != f.required {
					t.Errorf("%s: the handler and the OpenAPI document disagree on whether %s is required (%s)", e.name(), f.name, w.Body)
				}
			}
		}
	}
}
