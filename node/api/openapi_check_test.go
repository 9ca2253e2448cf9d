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

// commonParameters apply to many routes, whether or not the description of each repeats them.
var commonParameters = []string{"project", "consistency", "link"}

// checkDescribed holds a request that was answered, and its reply, against the OpenAPI document. All requests of ask come by here.
func checkDescribed(t testing.TB, r *http.Request, body string, w *httptest.ResponseRecorder) {
	t.Helper()
	e := exchangeOf(r.Method + " " + r.Pattern)
	kind, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";")
	if e == nil && w.Code < 300 && isRoute(r.URL.Path) && r.Method != http.MethodOptions && r.Method != http.MethodHead {
		t.Errorf("%s %s was answered by %q, which is not described", r.Method, r.URL.Path, r.Pattern)
	}
	if e == nil || kind == "text/event-stream" || r.Method == http.MethodHead {
		return
	}
	operation := "/paths/" + strings.NewReplacer("...", "", "~", "~0", "/", "~1").Replace(r.Pattern) + "/" + strings.ToLower(r.Method)
	if w.Code >= 300 {
		if kind == "application/json" && r.Pattern != "/readyz" {
			fits(t, operation+"/responses/default/content/application~1json/schema", "the refusal by "+e.route, w.Body.String())
		}
		return
	}
	for name := range r.URL.Query() {
		described := slices.ContainsFunc(fieldsOf(e.query), func(f field) bool { return f.name == name })
		if !described && !slices.Contains(commonParameters, name) {
			t.Errorf("%s accepted the parameter %q, which its row in openapi_routes_test.go does not describe", e.route, name)
		}
	}
	if (e.gives == nil) != (w.Code == http.StatusNoContent) {
		t.Errorf("%s answered with %d, which chapters in openapi_routes_test.go does not say", e.route, w.Code)
	}
	if kind == "application/json" {
		fits(t, operation+"/responses/200/content/application~1json/schema", "the reply of "+e.route, w.Body.String())
	}
	if _, isContent := e.takes.(content); e.takes != nil && !isContent {
		fits(t, operation+"/requestBody/content/application~1json/schema", "a request that was accepted by "+e.route, body)
	}
}

// fits checks a JSON text against the schema at a place of the document.
func fits(t testing.TB, place, what, text string) {
	t.Helper()
	schema, err := strict()(place)
	if err != nil {
		t.Errorf("%s is not described: %v", what, err)
		return
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err == nil {
		err = schema.Validate(value)
	}
	if err != nil {
		t.Errorf("%s differs from its description in openapi_routes_test.go and openapi_bodies_test.go: %v\n%.1000s", what, err, text)
	}
}

// strict compiles schemas of the document, in which objects have no fields but those that are described.
var strict = sync.OnceValue(func() func(place string) (*jsonschema.Schema, error) {
	text, err := json.Marshal(openAPI().document)
	if err != nil {
		panic(err)
	}
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(string(text)))
	if err != nil {
		panic(err)
	}
	closeObjects(doc)
	var mu sync.Mutex // guards the compiler
	c := jsonschema.NewCompiler()
	if err := c.AddResource("openapi.json", doc); err != nil {
		panic(err)
	}
	return func(place string) (*jsonschema.Schema, error) {
		mu.Lock()
		defer mu.Unlock()
		return c.Compile("openapi.json#" + place)
	}
})

func closeObjects(v any) {
	switch v := v.(type) {
	case object:
		if _, isObject := v["properties"].(object); isObject && v["type"] == "object" && v["additionalProperties"] == nil {
			v["additionalProperties"] = false
		}
		for _, each := range v {
			closeObjects(each)
		}
	case []any:
		for _, each := range v {
			closeObjects(each)
		}
	}
}

// TestFieldsAreDescribed: handlers read the fields of bodies and the parameters of queries by their names, which openapi_bodies_test.go repeats.
func TestFieldsAreDescribed(t *testing.T) {
	t.Parallel()
	known := map[string]bool{"project": true, "schedule": true, "watch": true} // a parameter of every request; part of a workflow that is registered
	for _, c := range chapters {
		for _, e := range c.exchanges {
			for _, of := range []any{e.query, e.takes} {
				for _, f := range fieldsOf(of) {
					known[f.name] = true
				}
			}
		}
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	read := regexp.MustCompile(`\b(?:b\.(?:RequiredString|String|Field|Has|Millis)\(|query\(r, |number\(r, |(?:values|Query\(\))\.Get\()"(\w+)"`)
	found := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range read.FindAllStringSubmatch(string(text), -1) {
			found++
			if !known[m[1]] {
				t.Errorf("%s reads the field or parameter %q, which no type in openapi_bodies_test.go has", file, m[1])
			}
		}
	}
	if found < 50 {
		t.Errorf("only %d reads of fields were found: does the expression fit the handlers?", found)
	}
}

// TestRequiredFields: what is described as required is refused without it. (set_history needs any one of its fields.)
func TestRequiredFields(t *testing.T) {
	t.Parallel()
	s, _ := newMemory(t).server(nil)
	for _, c := range chapters {
		for _, e := range c.exchanges {
			if _, raw := e.takes.(content); raw || e.takes == nil || e.route == "POST /api/set_history" || !strings.HasPrefix(e.route, "POST ") {
				continue
			}
			w := ask(s, "POST", strings.TrimPrefix(e.route, "POST "), "{}")
			var refusal struct{ Details map[string]string }
			_ = json.Unmarshal(w.Body.Bytes(), &refusal)
			for _, f := range fieldsOf(e.takes) {
				if _, special := oneOf[e.route][f.name]; special && !f.required {
					continue // that or another field
				}
				if missing := refusal.Details[f.name] != ""; missing != f.required {
					t.Errorf("%s: whether %s is required differs from its description (%s)", e.route, f.name, w.Body)
				}
			}
		}
	}
}
