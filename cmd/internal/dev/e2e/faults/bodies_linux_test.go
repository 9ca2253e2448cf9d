//go:build e2e

package faults

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// bodiesModule has workflows that no node runs, so that only the requests use memory.
const bodiesModule = `
from dataclasses import dataclass

from coflux import workflow


@dataclass
class Line:
    id: int
    sku: str
    qty: int
    price: float


@workflow(requires={"node": "none"})
def anything(payload: dict | list | str): ...


@workflow(requires={"node": "none"})
def lines(payload: list[Line] | None): ...
`

// startSmallNode starts a node that has 1 GiB, with the soft limit that it would choose in such a
// container.
func startSmallNode(t *testing.T) *e2e.Node {
	m := e2e.NewMesh(t)
	m.Env = []string{"GOMEMLIMIT=716MiB"}
	m.Write("bodies.py", bodiesModule)
	n := m.Add("--repo", "flows", "--repo", "bodies")
	m.Ready()
	m.Must(unix.Prlimit(n.PID(), unix.RLIMIT_DATA, &unix.Rlimit{Cur: 1 << 30, Max: 1 << 30}, nil))
	return n
}

// fill returns a body of the given size, with as many items as fit between prefix and suffix. Each
// "#" in item becomes a different name.
func fill(size int, prefix, item, suffix string) string {
	var b strings.Builder
	b.Grow(size)
	b.WriteString(prefix)
	for i := int64(0); b.Len() < size-len(item)-len(suffix)-8; i++ {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(strings.Replace(item, "#", strconv.FormatInt(i, 36), 1))
	}
	b.WriteString(suffix)
	b.WriteString(strings.Repeat(" ", size-b.Len()))
	return b.String()
}

// sendTen sends a request ten times at once, half of them without Content-Length. Each must get the
// status want or a 503, and at least one the former.
func sendTen(t *testing.T, n *e2e.Node, method, path, contentType, body string, want int) {
	t.Helper()
	var served atomic.Int64
	var senders sync.WaitGroup
	for i := range 10 {
		req, err := http.NewRequestWithContext(t.Context(), method, n.Client.Base+path, strings.NewReader(body))
		n.Mesh.Must(err)
		req.Header.Set("Content-Type", contentType)
		if i%2 == 0 {
			req.ContentLength = -1
		}
		senders.Go(func() {
			res, err := n.Client.HTTPClient.Do(req)
			if err != nil {
				t.Error(err)
				return
			}
			defer res.Body.Close()
			reply, _ := io.ReadAll(res.Body)
			if res.StatusCode == want {
				served.Add(1)
			} else if res.StatusCode != http.StatusServiceUnavailable || res.Header.Get("Retry-After") == "" {
				t.Errorf("%s: got %d %.300s, want %d or 503", path, res.StatusCode, reply, want)
			}
		})
	}
	senders.Wait()
	if t.Failed() || served.Load() == 0 {
		t.Fatalf("%s: %d requests were served. The node's log:\n%.500s", path, served.Load(), n.CrashLog())
	}
	peak := residentMemory(t, n.PID(), "VmHWM") >> 20
	mapped := residentMemory(t, n.PID(), "VmData") >> 20
	t.Logf("%.30s: %d of 10 requests were served; peak %d MiB, mapped %d MiB", path, served.Load(), peak, mapped)
}

func TestLargeWebhookBodies(t *testing.T) {
	const whole = "bodies/anything --body payload"
	const named = "bodies/anything"
	const form = "application/x-www-form-urlencoded"
	const line = `{"id":123456,"sku":"A#","qty":2,"price":19.5}`
	for _, c := range []struct {
		name, options, contentType string
		prefix, item, suffix       string
		want                       int
	}{
		{"order lines", whole, "", `{"n":1,"items":[`, line, "]}", 202},
		{"validated lines", "bodies/lines --body payload", "", "[", line, "]", 202},
		{"invalid lines", "bodies/lines --body payload", "", "[", "0", "]", 400},
		{"numbers", named + " --id body:payload.id", "", `{"payload":{"id":1,"all":[`, "0", "]}}", 202},
		{"empty objects", whole, "", `{"b":0,"a":[`, "{}", "]}", 202},
		{"many keys", whole, "", "{", `"#":0`, "}", 202},
		{"duplicate keys", whole, "", "{", `"":0`, "}", 202},
		{"unknown arguments", named, "", "{", `"#":0`, "}", 400},
		{"event", "--event paid:{id}", "", `{"id":1,"all":[`, "{}", "]}", 200},
		{"escaped text", whole, "text/plain", "", strings.Repeat("<", 1000), "", 202},
		{"escaped form", named, form, "payload=", strings.Repeat("<xx", 1000), "", 202},
		{"form of escapes only", named, form, "payload=", strings.Repeat("<", 1000), "", 400},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := startSmallNode(t)
			hook := e2e.Document[e2e.CreatedWebhook](n, strings.Fields("webhooks add large "+c.options)...)
			body := fill(base.MaxWebhookBody, c.prefix, c.item, c.suffix)
			path := hook.Path + "?secret=" + hook.Secret
			sendTen(t, n, "POST", path, cmp.Or(c.contentType, "application/json"), body, c.want)
		})
	}
}

func TestLargeStateBodies(t *testing.T) {
	const set = "/api/set_state"
	const plan = "/api/plan_deploy"
	for _, c := range []struct {
		name, path, prefix, item, suffix string
		want                             int
	}{
		{"indented value", set, `"value":[`, "1234567" + strings.Repeat(" ", 9), "]", 204},
		{"empty objects", set, `"value":[`, "{}", "]", 413},
		{"references", set, `"pythonValue":"{\"data\":0,\"references\":[`, "{}", `]}"`, 400},
		{"unknown fields", set, "", `"#":0`, "", 400},
		{"modules", plan, `"imported":{},"modules":[`, `""`, "]", 400},
		{"functions", plan, `"modules":["m"],"imported":{"modules":[{"targets":[`, "{}", "]}]}", 400},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := startSmallNode(t)
			prefix := fmt.Sprintf(`{"workspaceId":%q,"name":"large",%s`, n.Mesh.Workspace, c.prefix)
			body := fill(base.MaxStateBody, prefix, c.item, c.suffix+"}")
			sendTen(t, n, "POST", c.path, "application/json", body, c.want)
		})
	}
}

// listField returns the name of a list in a route's request, which takes the most memory to decode.
func listField(route api.Route) string {
	if route.Body != nil {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(route.Body)) {
			if f.Type.Kind() == reflect.Slice {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				return name
			}
		}
	}
	return "padding"
}

// TestLargeBodiesOfAllRoutes sends requests that are decoded and then refused, and uploads that are
// together larger than the node's memory.
func TestLargeBodiesOfAllRoutes(t *testing.T) {
	n := startSmallNode(t)
	upload := strings.Repeat("x", 110<<20)
	uploads := map[string]struct {
		path string
		want int
	}{
		"PUT /blobs/{key...}":  {"/blobs/" + blob.KeyOf([]byte(upload)), 204},
		"PUT /api/upload_file": {"/api/upload_file?name=a&workspaceId=" + n.Mesh.Workspace, 200},
	}
	for _, route := range api.Routes {
		u, isUpload := uploads[route.Name()]
		switch {
		case isUpload:
			sendTen(t, n, route.Method, u.path, "application/octet-stream", upload, u.want)
		case route.Method == "GET", route.Method == "HEAD", strings.HasPrefix(route.Path, base.HookPath):
		case route.Required == base.PermSuper: // refused before the body is read
		default:
			body := fill(base.MaxBody, `{"unknown":1,"`+listField(route)+`":[`, "{}       ", "]}")
			sendTen(t, n, route.Method, route.Path, "application/json", body, 400)
		}
	}
	prefix := `{"workspaceId":"` + n.Mesh.Workspace + `","module":"bodies","target":"anything","arguments":[["json","[`
	sendTen(t, n, "POST", "/api/submit_workflow", "application/json", fill(base.MaxBody, prefix, "{}", `]"]]}`), 200)
}
