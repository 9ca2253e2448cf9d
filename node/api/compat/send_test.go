package compat

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const submit = "POST /api/submit_workflow"

// futureTable is the Added of a later version. This version has its first two fields.
var futureTable = Table{
	submit: {
		{Name: "labels.*"}, {Name: "priority"}, {Name: "color", Flag: "--color"}, {Name: "retries.jitter"},
		{Name: "steps.*.gpu"},
	},
	"GET /logs":                    {{Name: "?last"}, {Name: "?color"}},
	"GET /topics/things/{id}/tail": {{Name: "?color"}},
}

// send sends a request as a future client would, through a proxy with a path prefix, to a node of
// this version. It returns the names of the unsupported fields, and the bodies that were executed.
func send(t *testing.T, route, body string) (unsupported string, executed []string) {
	t.Helper()
	node := http.StripPrefix("/flows", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if Supported().Check(w.Header(), r) != nil {
			w.WriteHeader(http.StatusConflict)
			return
		}
		received, _ := io.ReadAll(r.Body)
		executed = append(executed, string(received))
	}))
	method, path, _ := strings.Cut(route, " ")
	req := httptest.NewRequest(method, "http://proxy/flows"+path, strings.NewReader(body))
	_, err := futureTable.Send(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		node.ServeHTTP(w, r)
		return w.Result(), nil
	}, "/flows", req)
	if refusal, ok := errors.AsType[*Error](err); ok {
		return joinNames(refusal.Fields), executed
	}
	if err != nil {
		t.Fatal(err)
	}
	return "", executed
}

func TestSend(t *testing.T) {
	for _, tt := range []struct{ route, body, unsupported string }{
		{submit, `{"labels":{"a":"b"},"priority":0}`, ""},
		{submit, `{"labels":{"a":"b"},"color":"red"}`, "color"},
		{submit, `{"color":false}`, "color"},
		{submit, `{"retries":{"limit":1e999,"jitter":0}}`, "retries.jitter"},
		{submit, `{"steps":[{},{"gpu":1}]}`, "steps.*.gpu"},
		{"GET /logs?last=5", "", ""},
		{"GET /logs?last=5&color=red", "", "?color"},
		{"GET /topics/things/a%2Fb/tail?color=red", "", "?color"},

		// These requests require no new fields.
		{submit, `{"color":null,"steps":[],"retries":{"limit":1},"hint":"h"}`, ""},
		{submit, `{"requires":{"color":"red"},"arguments":[["json","{\"color\":1}"]]}`, ""},
		{submit, `not JSON`, ""},
		{"POST /api/cancel_execution", `{"color":"red"}`, ""},
		{"GET /logs?run=R&color=", "", ""},
	} {
		var want []string
		if tt.unsupported == "" {
			want = []string{tt.body}
		}
		unsupported, executed := send(t, tt.route, tt.body)
		if unsupported != tt.unsupported || !slices.Equal(executed, want) {
			t.Errorf("%s %s: refused %q and executed %q, want %q and %q",
				tt.route, tt.body, unsupported, executed, tt.unsupported, want)
		}
	}
}

// Clients of the previous release require the fields that were new to them.
func TestFieldsOfPreviousReleaseAreSupported(t *testing.T) {
	for route, names := range map[string]string{
		"POST /api/deploy":             "needsDefaults,settings",
		"POST /api/preview_history":    "clear",
		"POST /api/register_manifests": "manifests.*.*.watch.deadlineAt",
		"POST /api/rerun_step":         "repeatSteps",
		"POST /api/rollback":           "moveStarted",
		"POST /api/set_history":        "clear",
	} {
		method, path, _ := strings.Cut(route, " ")
		req := httptest.NewRequest(method, path, nil)
		req.Header.Set(versionHeader, APIVersion+requiresSeparator+names)
		if err := Supported().Check(http.Header{}, req); err != nil {
			t.Errorf("%s: %v", route, err)
		}
	}
}

func TestParseAdded(t *testing.T) {
	got := parseAdded(submit + "\tcolor\t--color\n" + submit + "\tretries.jitter\t\n")
	if want := []Field{{Name: "color", Flag: "--color"}, {Name: "retries.jitter"}}; !slices.Equal(got[submit], want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
