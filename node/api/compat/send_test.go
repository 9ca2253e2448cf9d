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

// futureTable is the table of a later version.
var futureTable = Table{
	submit: append(slices.Clone(Added[submit]),
		Field{Name: "color", Flag: "--color"}, Field{Name: "retries.jitter"}, Field{Name: "steps.*.gpu"}),
	"GET /logs":                    Added["GET /logs"],
	"GET /api/runs":                Added["GET /api/runs"],
	"GET /topics/things/{id}/tail": {{Name: "?color"}},
}

// fakeNode records the bodies of the requests that it executes.
type fakeNode struct {
	table    Table    // nil for a build that cannot check requests
	routes   []string // the probe routes of such a build
	requests int
	executed []string
}

func newNode(build string) *fakeNode {
	return map[string]*fakeNode{
		"5e4fd66": {}, "4ed3e10": {routes: []string{since4ed3e10}}, "9a33083f": {routes: []string{since4ed3e10, since9a33083f}},
		"current": {table: Added}, "future": {table: futureTable},
	}[build]
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.requests++
	switch {
	case n.table != nil && n.table.Check(w.Header(), r) != nil,
		n.table == nil && strings.HasPrefix(r.URL.Path, "/api/") && r.Header.Get(versionHeader) != APIVersion:
		w.WriteHeader(http.StatusConflict)
	case slices.Contains(n.routes, r.URL.Path):
		w.WriteHeader(http.StatusMethodNotAllowed)
	case r.URL.Path == since4ed3e10 || r.URL.Path == since9a33083f:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodPost:
		body, _ := io.ReadAll(r.Body)
		n.executed = append(n.executed, string(body))
	}
}

// send sends a request as a future client would, through a proxy with a path prefix that uses the
// handlers in round-robin order. It returns the status, or the names of the unsupported fields.
func send(t *testing.T, route, body string, handlers ...http.Handler) string {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req := httptest.NewRequest(method, "http://proxy/flows"+path, strings.NewReader(body))
	req.Header.Set(versionHeader, APIVersion)
	next := 0
	res, err := futureTable.Send(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		http.StripPrefix("/flows", handlers[next%len(handlers)]).ServeHTTP(w, r)
		next++
		return w.Result(), nil
	}, "/flows", req)
	if unsupported, ok := errors.AsType[*Error](err); ok {
		return joinNames(unsupported.Fields)
	}
	if err != nil {
		t.Fatal(err)
	}
	return res.Status[:3]
}

func TestSend(t *testing.T) {
	for _, tt := range []struct {
		build, route, body string
		want               string
		requests           int
	}{
		{"future", submit, `{"color":"red","labels":{"a":"b"}}`, "200", 1},
		{"current", submit, `{"labels":{"a":"b"},"priority":0}`, "200", 1},
		{"current", submit, `{"labels":{"a":"b"},"color":"red"}`, "color", 1},
		{"current", submit, `{"color":false}`, "color", 1},
		{"current", submit, `{"retries":{"limit":1e999,"jitter":0}}`, "retries.jitter", 1},
		{"current", submit, `{"steps":[{},{"gpu":1}]}`, "steps.*.gpu", 1},
		{"9a33083f", submit, `{"labels":{"a":"b"}}`, "200", 3},
		{"9a33083f", submit, `{"color":"red"}`, "color", 1},
		{"4ed3e10", submit, `{"priority":7,"at":1}`, "200", 3},
		{"4ed3e10", submit, `{"priority":7,"labels":{"a":"b"}}`, "labels.*", 3},
		{"5e4fd66", submit, `{"priority":0,"labels":{"a":"b"}}`, "priority,labels.*", 3},

		// These requests set no new fields.
		{"5e4fd66", submit, `{"color":null,"labels":{},"namedArguments":{},"retries":{"limit":1},"workspace":"w"}`, "200", 1},
		{"5e4fd66", submit, `{"requires":{"color":"red"},"arguments":[["json","{\"color\":1}"]]}`, "200", 1},
		{"5e4fd66", submit, `not JSON`, "200", 1},
		{"5e4fd66", "POST /api/cancel_execution", `{"color":"red"}`, "200", 1},
		{"5e4fd66", "GET /logs?run=R&last=&patience=5", "", "200", 1},

		{"4ed3e10", "GET /api/runs?search=x", "", "?search", 2},
		{"current", "GET /logs?last=5", "", "200", 1},
		{"9a33083f", "GET /logs?last=5", "", "200", 2},
		{"4ed3e10", "GET /logs?last=5", "", "?last", 2},
		{"future", "GET /topics/things/a%2Fb/tail?color=red", "", "200", 1},
		{"current", "GET /topics/things/a%2Fb/tail?color=red", "", "?color", 1},
		{"9a33083f", "GET /topics/things/a%2Fb/tail?color=red", "", "?color", 1},
	} {
		n := newNode(tt.build)
		if got := send(t, tt.route, tt.body, n); got != tt.want || n.requests != tt.requests {
			t.Errorf("%s %s to %s: got %s after %d requests, want %s after %d", tt.route, tt.body, tt.build, got, n.requests, tt.want, tt.requests)
		}
		var want []string
		if tt.want == "200" && tt.body != "" {
			want = []string{tt.body}
		}
		if !slices.Equal(n.executed, want) {
			t.Errorf("%s %s to %s: executed %q, want %q", tt.route, tt.body, tt.build, n.executed, want)
		}
	}
}

// When an upgraded node responds to a probe, the client must not assume that an older node behind
// the same load balancer supports the field too.
func TestSendThroughLoadBalancer(t *testing.T) {
	const body = `{"labels":{"a":"b"}}`
	for order, want := range map[string]string{"on": "200", "ono": "200", "onooo": "200", "no": "200", "oon": "labels.*"} {
		old, upgraded := newNode("4ed3e10"), newNode("current")
		var backends []http.Handler
		for _, c := range order {
			backends = append(backends, map[rune]*fakeNode{'o': old, 'n': upgraded}[c])
		}
		got := send(t, submit, body, backends...)
		if got != want || old.executed != nil || (len(upgraded.executed) == 1) != (want == "200") {
			t.Errorf("%s: got %s, want %s; the old node executed %q, the new one %q", order, got, want, old.executed, upgraded.executed)
		}
	}
	old := newNode("4ed3e10")
	backends := slices.Repeat([]http.Handler{old}, 2*maxAttempts)
	backends[1] = newNode("current")
	if got := send(t, submit, body, backends...); got != "labels.*" || old.requests != maxAttempts {
		t.Errorf("only the probe reached the new node: got %s after %d attempts", got, old.requests)
	}
}

// A gateway error is passed to the caller, which may retry. Any other proxy response to a probe is
// neither treated as proof of support nor returned as the response to the request.
func TestProbeInterceptedByProxy(t *testing.T) {
	for status, want := range map[int]string{502: "502", 200: "labels.*", 403: "labels.*"} {
		n := newNode("9a33083f")
		proxy := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		if got := send(t, submit, `{"labels":{"a":"b"}}`, n, proxy); got != want || n.executed != nil {
			t.Errorf("status %d: got %s, want %s; executed %q", status, got, want, n.executed)
		}
	}
}
