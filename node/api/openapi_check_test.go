package api_test

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// TestFieldsAreDescribed checks that the fields and parameters that handlers still read by name
// exist in the request types.
func TestFieldsAreDescribed(t *testing.T) {
	t.Parallel()
	known := map[string]bool{"project": true, "schedule": true, "watch": true} // a parameter of every request; parts of a registered workflow
	for _, sec := range api.Sections {
		for _, e := range sec.Routes {
			for _, requestType := range []any{e.Query, e.Body} {
				for _, f := range apitest.FieldsOf(requestType) {
					known[f.Name] = true
				}
			}
		}
	}
	readPattern := regexp.MustCompile(`\b(?:b\.(?:RequiredString|String|Field|Has|Millis)\(|Param\((?:query|r\.URL\.Query\(\)), |Query\(\)\.Get\()"(\w+)"`)
	found := 0
	for _, file := range append(apitest.SourceFiles("api/*.go"), apitest.SourceFiles("api/*/*.go")...) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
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
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	for _, sec := range api.Sections {
		for _, e := range sec.Routes {
			if _, raw := e.Body.(api.Content); raw || e.Body == nil || strings.HasSuffix(e.Name(), "_history") || !strings.HasPrefix(e.Name(), "POST ") {
				continue
			}
			w := apitest.DoRequest(s, "POST", strings.TrimPrefix(e.Name(), "POST "), "{}")
			var refusal struct{ Details map[string]string }
			_ = json.Unmarshal(w.Body.Bytes(), &refusal)
			for _, f := range apitest.FieldsOf(e.Body) {
				if _, overridden := apitest.RouteOverrides[e.Name()][f.Name]; overridden && !f.Required {
					continue // one of several alternative fields is required
				}
				if missing := refusal.Details[f.Name] != ""; missing != f.Required {
					t.Errorf("%s: the handler and the OpenAPI document disagree on whether %s is required (%s)", e.Name(), f.Name, w.Body)
				}
			}
		}
	}
}
