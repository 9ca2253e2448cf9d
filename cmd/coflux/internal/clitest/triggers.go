package clitest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
)

// fakeTriggers has a trigger of each kind, and one in each state.
const fakeTriggers = `{
"example1.repo/my_workflow": {"module":"example1.repo","target":"my_workflow","watches":"/drop/*.csv",
	"source":{"kind":"files","what":["/drop/*.csv"],"every":10000,"rest":5000,"copy":true,"batch":10},"paused":false,
	"looked":{"at":1795417523552,"node":"alpha","runs":2,"found":["/drop/a.csv","/drop/b.csv"],"notes":["1 file is still changing"],"output":[]},
	"looking":false,"next":1795417533552,"waiting":1,"started":7,
	"past":[{"at":1795417500000,"runId":"Rbad","what":"/drop/a.csv"},{"at":1795417523552,"runId":"Rgood","what":"/drop/b.csv"}]},
"shop/confirm": {"module":"shop","target":"confirm","watches":"new_orders()",
	"source":{"kind":"function","what":["new_orders"],"every":60000},"paused":false,
	"looked":{"at":1795417523552,"node":"beta","error":"OSError: no database","runs":0,"found":[],"notes":[],"output":["connecting"]},
	"looking":true,"next":null,"waiting":0,"started":0,"past":[]},
"shop/report": {"module":"shop","target":"report","watches":"successful runs of etl.load",
	"source":{"kind":"finished","what":["etl.load"]},"paused":true,"pausedBy":"ann",
	"looked":null,"looking":false,"next":null,"waiting":0,"started":0,"past":[]}}`

// fakePolls are the responses to test_trigger.
var fakePolls = map[string]string{
	"example1.repo/my_workflow": `{"at":1795417523552,"node":"alpha","runs":3,"found":["/drop/a.csv","/drop/b.csv"],"notes":["1 file is still changing"],"output":[]}`,
	"shop/confirm":              `{"at":1795417523552,"node":"beta","error":"OSError: no database","runs":0,"found":[],"notes":[],"output":["connecting"]}`,
	"shop/report":               `{"at":1795417523552,"runs":0,"found":[],"notes":[],"output":[]}`,
}

const fakeWebhooks = `[
{"name":"orders","path":"/hooks/H1","module":"example1.repo","target":"my_workflow","body":null,"headers":{},"wait":0,"perMinute":60,"maxSize":1048576,
	"renewedAt":1795417500000,"renewedBy":null,"pausedAt":null,"pausedBy":null,"calledAt":1795417523552,"outcome":"started","runId":"Rgood","status":"completed",
	"refusedAt":null,"refusal":null,"trouble":null},
{"name":"pushes","path":"/hooks/H2","module":"ci","target":"build","body":"payload","headers":{"event":"X-GitHub-Event"},"wait":20000,"perMinute":1,"maxSize":26214400,
	"renewedAt":1795417500000,"renewedBy":"ann","pausedAt":1795417510000,"pausedBy":"joe","calledAt":1795417505000,"outcome":"pinged","runId":null,"status":null,
	"refusedAt":1795417523552,"refusal":"the webhook is paused","trouble":null,
	"sender":"gitea","signature":null,"deliveryId":"body:after","repeatedAt":1795417504000,"repeatedRunId":"Rbad","repeatedStatus":"failed"}]`

// namedRequest holds the request fields that determine the fake node's response.
type namedRequest struct{ Name, Secret string }

// namedChangeHandler returns a handler that records a change and then calls respond.
func (n *FakeNode) namedChangeHandler(respond func(http.ResponseWriter, namedRequest)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var request namedRequest
		_ = json.Unmarshal(body, &request)
		r.Body = io.NopCloser(bytes.NewReader(body))
		recorder := httptest.NewRecorder()
		if n.recordChange(recorder, r); recorder.Code != http.StatusNoContent {
			Refuse(w, recorder.Code, recorder.Body.String())
			return
		}
		respond(w, request)
	}
}

// triggerRoutes serves triggers and webhooks. The workspace "staging" has none.
func (n *FakeNode) triggerRoutes(mux *http.ServeMux, staticHandler func(string) http.HandlerFunc) {
	mux.HandleFunc("GET /topics/workspaces/W1/triggers", staticHandler(fakeTriggers))
	mux.HandleFunc("GET /topics/workspaces/W3/triggers", staticHandler("{}"))
	mux.HandleFunc("GET /topics/workspaces/W1/webhooks", staticHandler(fakeWebhooks))
	mux.HandleFunc("GET /topics/workspaces/W3/webhooks", staticHandler("[]"))

	triggerNotFound := func(w http.ResponseWriter, name string) {
		Refuse(w, 404, `{"error":"not_found","message":"trigger not found: `+name+`","hint":"'coflux triggers' lists the existing triggers"}`)
	}
	mux.HandleFunc("POST /api/test_trigger", func(w http.ResponseWriter, r *http.Request) {
		var request namedRequest
		_ = json.NewDecoder(r.Body).Decode(&request)
		if poll, ok := fakePolls[request.Name]; ok {
			_, _ = io.WriteString(w, poll)
		} else {
			triggerNotFound(w, request.Name)
		}
	})
	for _, verb := range []string{"look", "pause", "resume", "forget"} {
		mux.HandleFunc("POST /api/"+verb+"_trigger", n.namedChangeHandler(func(w http.ResponseWriter, r namedRequest) {
			if _, ok := fakePolls[r.Name]; ok {
				w.WriteHeader(http.StatusNoContent)
			} else {
				triggerNotFound(w, r.Name)
			}
		}))
	}
	for _, verb := range []string{"add", "update", "renew", "pause", "resume", "remove"} {
		mux.HandleFunc("POST /api/"+verb+"_webhook", n.namedChangeHandler(func(w http.ResponseWriter, r namedRequest) {
			switch exists := r.Name == "orders" || r.Name == "pushes"; {
			case verb == "add" && exists:
				Refuse(w, 400, `{"error":"bad_request","message":"webhook `+r.Name+` already exists","hint":"use 'coflux webhooks update' to change it"}`)
			case verb != "add" && !exists:
				Refuse(w, 404, `{"error":"not_found","message":"the workspace has no webhook `+r.Name+`"}`)
			case verb == "add" || verb == "renew":
				fmt.Fprintf(w, `{"name":%q,"path":"/hooks/H3","secret":%q}`, r.Name, cmp.Or(r.Secret, "s+cret="))
			default:
				w.WriteHeader(http.StatusNoContent)
			}
		}))
	}
}
