package apitest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// commonParameters are accepted by many routes, whether or not a route's description lists them.
var commonParameters = []string{"project", "consistency", "link"}

// checkDescribed validates a request and its response against the OpenAPI document. It is called
// for every request that DoRequest sends.
func checkDescribed(t testing.TB, r *http.Request, body string, w *httptest.ResponseRecorder) {
	t.Helper()
	e := RouteNamed(r.Method + " " + r.Pattern)
	mediaType, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";")
	if e == nil && w.Code < 300 && api.IsRoute(r.URL.Path) && r.Method != http.MethodOptions && r.Method != http.MethodHead {
		t.Errorf("%s %s was handled by %q, which is not described", r.Method, r.URL.Path, r.Pattern)
	}
	if e == nil || mediaType == "text/event-stream" || r.Method == http.MethodHead {
		return
	}
	operation := "/paths/" + strings.NewReplacer("...", "", "~", "~0", "/", "~1").Replace(r.Pattern) + "/" + strings.ToLower(r.Method)
	if w.Code >= 300 {
		if mediaType == "application/json" && r.Pattern != "/readyz" {
			checkSchema(t, operation+"/responses/default/content/application~1json/schema", "the error response of "+e.Name(), w.Body.String())
		}
		return
	}
	for name := range r.URL.Query() {
		described := slices.ContainsFunc(FieldsOf(e.Query), func(f Field) bool { return f.Name == name })
		if !described && !slices.Contains(commonParameters, name) {
			t.Errorf("%s accepted the parameter %q, which its row in routes.go does not describe", e.Name(), name)
		}
	}
	if (e.Reply == nil) != (w.Code == http.StatusNoContent) {
		t.Errorf("%s responded with %d, which does not match its row in routes.go", e.Name(), w.Code)
	}
	if mediaType == "application/json" {
		checkSchema(t, operation+"/responses/200/content/application~1json/schema", "the response of "+e.Name(), w.Body.String())
	}
	if _, isContent := e.Body.(api.Content); e.Body != nil && !isContent {
		checkSchema(t, operation+"/requestBody/content/application~1json/schema", "a request that was accepted by "+e.Name(), body)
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
	data, err := json.Marshal(OpenAPI().Document)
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
	case Object:
		if _, isObject := v["properties"].(Object); isObject && v["type"] == "object" && v["additionalProperties"] == nil {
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
