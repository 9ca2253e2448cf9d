package api_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

func TestHosts(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	s.MeshFingerprints = func() []trust.Fingerprint { return []trust.Fingerprint{{}} }
	s.CACertificate = func(trust.Fingerprint) []byte { return nil }
	tests := []struct {
		host string
		ok   bool
	}{
		{"localhost:7777", true}, {"LOCALHOST", true}, {"acme.localhost:7777", true}, {"127.0.0.1:7777", true}, {"127.9.9.9", true},
		{"[::1]:7777", true}, {"node1:7777", true}, {"Node1.", true}, {"10.1.2.3:7777", true},
		{"evil.test", false}, {"localhost.evil.test", false}, {"xlocalhost", false}, {"10.1.2.4", false}, {"", false},
		{"node1.evil.test:7777", false}, {"0.0.0.0", false}, {"[::]:7777", false}, {"[::2]:7777", false}, {"::ffff:127.0.0.1", true},
	}
	for _, tt := range tests {
		for _, path := range []string{"/healthz", "/readyz", "/ca.pem"} {
			if w := apitest.DoRequest(s, "GET", path, "", "Host", tt.host); w.Code == 421 {
				t.Errorf("host %q, path %s: refused", tt.host, path)
			}
		}
		for _, path := range []string{"/topics/workspaces", "/"} {
			w := apitest.DoRequest(s, "GET", path, "", "Host", tt.host)
			if (w.Code != 421) != tt.ok {
				t.Errorf("host %q, path %s: %d", tt.host, path, w.Code)
			}
			if !tt.ok {
				apitest.CheckRefusal(t, w, 421, "misdirected", nil)
			}
		}
	}
}

// A client with a bearer token may use a host name that the node does not know. Credentials stored
// by a browser, such as cookies, are not enough.
func TestAnyHostIsAllowedWithToken(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	plain, _ := m.Server(nil)
	s := m.Serve(base.Config{Logger: plain.Logger, NeedsToken: true})
	token, _ := m.Token(core.RoleRead, 0, "*")
	for _, tt := range []struct {
		server *api.Server
		header []string
		want   int
	}{
		{s, []string{"Authorization", "Bearer " + token}, 200}, {s, []string{"Authorization", "Bearer wrong"}, 401}, {s, nil, 421},
		{s, []string{"Cookie", base.CookieName(trust.Fingerprint{}) + "=" + token}, 421}, {plain, []string{"Authorization", "Bearer " + token}, 421},
	} {
		if w := apitest.DoRequest(tt.server, "GET", "/api/discover", "", append([]string{"Host", "evil.test"}, tt.header...)...); w.Code != tt.want {
			t.Errorf("%v: %d, want %d", tt.header, w.Code, tt.want)
		}
	}
}

func TestConnectionAddressIsAllowedHost(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	srv := httptest.NewServer(s.Handler())
	defer srv.Close()
	for host, want := range map[string]int{"": 200, "evil.test": 421, "192.0.2.7": 421} {
		r, _ := http.NewRequest("GET", srv.URL+"/topics/workspaces", nil)
		r.Host = host
		res, err := srv.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("host %q: %d", host, res.StatusCode)
		}
	}
}

func TestOrigins(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]}`
	tests := []struct {
		name, method, path string
		header             []string
		status             int
		code               string
	}{
		{"non-browser client", "POST", "/api/submit_workflow", nil, 200, ""},
		{"same origin", "POST", "/api/submit_workflow", []string{"Origin", "http://localhost:7777", "Sec-Fetch-Site", "same-origin"}, 200, ""},
		{"same origin, old browser", "POST", "/api/submit_workflow", []string{"Origin", "http://localhost:7777"}, 200, ""},
		{"cross-site page", "POST", "/api/submit_workflow", []string{"Sec-Fetch-Site", "cross-site"}, 403, "forbidden_origin"},
		{"cross-site page, old browser", "POST", "/api/submit_workflow", []string{"Origin", "http://evil.test"}, 403, "forbidden_origin"},
		{"sandboxed page", "POST", "/api/submit_workflow", []string{"Origin", "null"}, 403, "forbidden_origin"},
		{"cross-site upload", "PUT", "/blobs/x", []string{"Sec-Fetch-Site", "cross-site"}, 403, "forbidden_origin"},
		{"cross-site image", "GET", "/api/backup", []string{"Sec-Fetch-Site", "cross-site"}, 403, "forbidden_origin"},
		{"image from another port", "GET", "/topics/workspaces", []string{"Sec-Fetch-Site", "same-site"}, 403, "forbidden_origin"},
		{"cross-site read without HTTPS", "GET", "/api/backup", []string{"Origin", "http://evil.test"}, 403, "forbidden_origin"},
		{"same-origin read without HTTPS", "GET", "/topics/workspaces", []string{"Origin", "http://localhost:7777"}, 200, ""},
		{"same-origin read", "GET", "/topics/workspaces", []string{"Sec-Fetch-Site", "same-origin"}, 200, ""},
		{"typed URL", "GET", "/topics/workspaces", []string{"Sec-Fetch-Site", "none"}, 200, ""},
		{"form", "POST", "/api/submit_workflow", []string{"Content-Type", "text/plain"}, 400, "bad_request"},
		{"charset", "POST", "/api/submit_workflow", []string{"Content-Type", "application/json; charset=utf-8"}, 200, ""},
		{"no content type", "POST", "/api/submit_workflow", []string{"Content-Type", ""}, 400, "bad_request"},
		{"version", "POST", "/api/submit_workflow", []string{"X-API-Version", "0.11"}, 200, ""},
		{"unsupported version", "POST", "/api/submit_workflow", []string{"X-API-Version", "9.9"}, 409, "version_mismatch"},
		{"unsupported version outside the API", "GET", "/topics/workspaces", []string{"X-API-Version", "9.9"}, 200, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			indexBefore := m.Store.Index()
			w := apitest.DoRequest(s, tt.method, tt.path, body, tt.header...)
			if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.code) {
				t.Errorf("%d %s", w.Code, w.Body)
			}
			if changed := m.Store.Index() != indexBefore; changed != (tt.method == "POST" && tt.status == 200) {
				t.Errorf("changed %v", changed)
			}
			if w.Header().Get("Access-Control-Allow-Origin") != "" {
				t.Error("other origins are allowed")
			}
		})
	}
}

func TestHeaders(t *testing.T) {
	t.Parallel()
	ui := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("page")) })
	s, _ := apitest.NewMemoryNode(t).Server(ui)
	for path, policy := range map[string]string{"/": base.UIPolicy, "/app.js": base.UIPolicy, "/api/nodes": base.PlainPolicy, "/logs?run=R": base.PlainPolicy} {
		w := apitest.DoRequest(s, "GET", path, "")
		if w.Code != 200 || w.Header().Get("Content-Security-Policy") != policy || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
	}
	for _, path := range []string{"/", "/app.js"} {
		if w := apitest.DoRequest(s, "GET", path, "", "Sec-Fetch-Site", "cross-site"); w.Body.String() != "page" {
			t.Errorf("%s does not open from a link: %s", path, w.Body)
		}
	}
	for _, bad := range []string{"'unsafe-inline'", "'unsafe-eval'", "*"} {
		if strings.Contains(base.UIPolicy, bad) {
			t.Errorf("the web UI's policy allows %s", bad)
		}
	}
}

// deadlineRecorder is a ResponseWriter that records its read deadlines.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	readDeadlines []time.Time
}

func (d *deadlineRecorder) SetReadDeadline(t time.Time) error {
	d.readDeadlines = append(d.readDeadlines, t)
	return nil
}
func (d *deadlineRecorder) SetWriteDeadline(t time.Time) error { return nil }

// Reading a body has a deadline, which is cleared afterwards so that it does not abort the request
// later.
func TestReadDeadlines(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	get := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	s.Handler().ServeHTTP(get, httptest.NewRequest("GET", "http://localhost/healthz", nil))
	if len(get.readDeadlines) != 0 {
		t.Errorf("a request without a body set the read deadlines %v", get.readDeadlines)
	}
	post := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	r := httptest.NewRequest("POST", "http://localhost/api/create_workspace", strings.NewReader(`{"name":"x"}`))
	r.Header.Set("Content-Type", "application/json")
	s.Handler().ServeHTTP(post, r)
	if len(post.readDeadlines) != 2 || post.readDeadlines[0].IsZero() || !post.readDeadlines[1].IsZero() {
		t.Errorf("deadlines %v (%s)", post.readDeadlines, post.Body)
	}
	broken := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	r = httptest.NewRequest("POST", "http://localhost/api/create_workspace", iotest.ErrReader(os.ErrDeadlineExceeded))
	r.Header.Set("Content-Type", "application/json")
	s.Handler().ServeHTTP(broken, r)
	if len(broken.readDeadlines) != 1 || broken.Header().Get("Connection") != "close" {
		t.Errorf("the server waits again for a body that timed out: %v %v", broken.readDeadlines, broken.Header())
	}
	apitest.CheckRefusal(t, broken.ResponseRecorder, 400, "bad_request", nil)
}

func TestPanicReturnsInternalError(t *testing.T) {
	t.Parallel()
	ui := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("bug") })
	s, _ := apitest.NewMemoryNode(t).Server(ui)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/", ""), 500, "internal", nil)
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	// Reads that take a body, because input IDs contain a slash and there can be many run IDs.
	readOnlyPosts := map[string]bool{"/api/inspect_celery": true, "/api/get_input": true, "/api/await_runs": true, "/api/compare_automation": true, "/api/login": true, "/api/logout": true, "/api/open_link": true}
	readOnlyPosts["/api/plan_deploy"] = true
	for _, r := range api.Routes {
		if r.Required.Role == "" || r.Handle == nil || r.Summary == "" || seen[r.Method+r.Path] {
			t.Errorf("%s %s has an incomplete or duplicate row in the route table", r.Method, r.Path)
		}
		if r.Method != "GET" && r.Method != "HEAD" && (r.Required == base.PermRead || r.Required == base.PermOpen) && !readOnlyPosts[r.Path] && !strings.HasPrefix(r.Path, base.HookPath) { // a webhook has its own secret
			t.Errorf("%s %s changes state with permission %q", r.Method, r.Path, r.Required.Role)
		}
		if !api.IsRoute(strings.ReplaceAll(r.Path, "{", "x")) {
			t.Errorf("%s is mistaken for a web UI path", r.Path)
		}
		seen[r.Method+r.Path] = true
	}
}

func TestValidOrigin(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]bool{
		"https://flows.example.com": true, "http://localhost:3000": true, "http://localhost:*": true, "https://*.example.com": true,
		"https://[::1]:8080": true, "https://app-*.example.com": true,
		"*": false, "": false, "null": false, "localhost:3000": false, "ftp://x": false, "https://": false, "https://*": false,
		"https://a.test/": false, "https://a.test/x": false, "https://*.*.test": false, "https://u@a.test": false,
		"https://a.test?x": false, "https://*:443": false, "https://*.": false,
	} {
		if api.ValidOrigin(pattern) != want {
			t.Errorf("%q: %v", pattern, !want)
		}
	}
}

// CORS allows pages from the configured origins to use the node. Pages from other origins cannot
// read anything.
func TestCORS(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	plain, w := m.Server(nil)
	s := m.Serve(base.Config{Logger: plain.Logger, AllowedOrigins: []string{"https://Flows.example.com", "http://localhost:*", "https://*.dev.test"}})
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]}`
	for origin, ok := range map[string]bool{
		"https://flows.example.com": true, "http://localhost:3000": true, "https://a.dev.test": true, "https://a.b.dev.test": true,
		"": false, "null": false, "https://flows.example.com.evil.test": false, "http://flows.example.com": false, "http://localhost:": false,
		"https://.dev.test": false, "https://dev.test": false, "https://evil.test/.dev.test": false, "https://u@evil.test#.dev.test": false,
		"http://localhost:1@evil.test": false,
	} {
		header := []string{"Origin", origin, "Sec-Fetch-Site", "cross-site"}
		allowed := ""
		if ok {
			allowed = origin
		}
		for _, method := range []string{"OPTIONS", "GET", "POST"} {
			w := apitest.DoRequest(s, method, map[bool]string{true: "/api/submit_workflow", false: "/topics/workspaces"}[method == "POST"], body, header...)
			want := map[string]int{"OPTIONS": 204, "GET": 200, "POST": 200}[method]
			if method != "OPTIONS" && !ok {
				want = 403
			}
			h := w.Header()
			if w.Code != want || h.Get("Access-Control-Allow-Origin") != allowed || h.Get("Vary") != "Origin" ||
				h.Get("Access-Control-Allow-Methods") != api.CORSMethods || h.Get("Access-Control-Allow-Headers") != api.CORSHeaders || h.Get("Access-Control-Max-Age") != "86400" {
				t.Errorf("%s from %q: %d %v %s", method, origin, w.Code, h, w.Body)
			}
			if h.Get("Access-Control-Allow-Credentials") != "" {
				t.Error("cross-origin pages may use the browser's credentials")
			}
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "OPTIONS", "/api/submit_workflow", "", "Host", "evil.test", "Origin", "http://localhost:1"), 421, "misdirected", nil)
}

func TestStoppingNodeIsNotReady(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	s.IsStopping = func() bool { return true }
	if w := apitest.DoRequest(s, "GET", "/readyz", ""); w.Code != 503 || !strings.Contains(w.Body.String(), "stopping") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := apitest.DoRequest(s, "GET", "/healthz", ""); w.Code != 200 {
		t.Errorf("the liveness probe gets %d", w.Code)
	}
}
