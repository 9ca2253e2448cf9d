package clitest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// FakeNode serves the HTTP API from a table of documents. A request for the project "minority"
// fails with no quorum.
type FakeNode struct {
	*httptest.Server
	mu        sync.Mutex
	submitted map[string]any // the last submission, without its request id
	cancelled string
	created   string
	changed   []string // paths and bodies, without request ids
	importing int      // number of responses so far that reported the module "slow" as importing
}

const (
	FakeCreated = 1795417523552
	ValueOK     = `{"type":"value","createdBy":null,"value":{"type":"raw","data":"Hello, Joe!","references":[]}}`
	ValueError  = `{"type":"error","createdBy":null,"retry":null,"retryable":null,"error":{"type":"builtins.ValueError","message":"bad name",
		"frames":[{"file":"repo.py","line":9,"name":"my_workflow","code":"check(name)"},{"file":"repo.py","line":4,"name":"check","code":null}]}}`
)

// FakeStep returns a step with one attempt per result. "" means no result, and "queued" means not
// assigned to a node.
func FakeStep(run string, n int, target, parent, children string, results ...string) string {
	var executions []string
	for i, r := range results {
		assigned, completed := fmt.Sprint(FakeCreated+10), fmt.Sprint(FakeCreated+10+143*n)
		switch r {
		case "":
			r, completed = "null", "null"
		case "queued":
			r, completed, assigned = "null", "null", "null"
		}
		executions = append(executions, fmt.Sprintf(`"%d":{"executionId":"%s:%d:%d","workspaceId":"W1","createdAt":%d,"executeAfter":null,
			"assignedAt":%s,"completedAt":%s,"groups":{"0":"greetings"},"assets":{},"dependencies":{},"children":[%s],"inputs":{},"result":%s,"metrics":{},"node":"n%d"}`,
			i+1, run, n, i+1, FakeCreated, assigned, completed, children, r, n))
	}
	return fmt.Sprintf(`"%s:%d":{"stepNumber":%d,"module":"example1.repo","target":"%s","parentId":%s,"arguments":[],"timeout":0,"createdAt":%d,"executions":{%s}}`,
		run, n, n, target, parent, FakeCreated, strings.Join(executions, ","))
}

func FakeRun(steps ...string) string {
	return fmt.Sprintf(`{"createdAt":%d,"createdBy":null,"parent":null,"requires":{},"steps":{%s}}`, FakeCreated, strings.Join(steps, ","))
}

func fakeValue(data, references string) string {
	return `{"type":"value","createdBy":null,"value":{"type":"raw","data":` + data + `,"references":[` + references + `]}}`
}

var BlobKey = strings.Repeat("ab", 32)

// fakeRuns returns the runs of workspace W1.
func fakeRuns() map[string]string {
	return map[string]string{
		"Rgood": FakeRun(FakeStep("Rgood", 1, "my_workflow", "null", `{"stepId":"Rgood:2","attempt":1,"groupId":null}`, ValueOK),
			FakeStep("Rgood", 2, "build_greeting", `"Rgood:1:1"`, "", ValueOK)),
		"Router": FakeRun(FakeStep("Router", 1, "outer", "null", "", ValueOK),
			FakeStep("Router", 2, "my_workflow", `"Router:1:1"`, "", `{"type":"spawned","execution":{"executionId":"Rgood:1:1","module":"example1.repo","target":"my_workflow"},"result":null}`)),
		"Rfixed": FakeRun(FakeStep("Rfixed", 1, "fails", "null", "", ValueError), FakeStep("Rfixed", 2, "check", `"Rfixed:1:1"`, "", ValueError, ValueOK),
			FakeStep("Rfixed", 3, "check", `"Rfixed:1:1"`, "", ValueOK, ValueError)),
		"Rbad":  FakeRun(FakeStep("Rbad", 1, "fails", "null", "", ValueError)),
		"Rgone": FakeRun(FakeStep("Rgone", 1, "lost", "null", "", `{"type":"abandoned","retry":null,"createdBy":null}`)),
		"Rstop": FakeRun(FakeStep("Rstop", 1, "stopped", "null", "", `{"type":"cancelled","createdBy":null}`)),
		"Rmany": FakeRun(FakeStep("Rmany", 1, "retried", "null", "",
			ValueError, ValueError, ValueError, ValueError, ValueError, ValueError, ValueError, ValueError, ValueError, ValueOK)),
		"Rwait": FakeRun(FakeStep("Rwait", 1, "slow", "null", "", ""), FakeStep("Rwait", 2, "later", `"Rwait:1:1"`, "")),
		"Rleft": FakeRun(FakeStep("Rleft", 1, "fails", "null", "", ValueError), FakeStep("Rleft", 2, "later", `"Rleft:1:1"`, "", "")),
		"Rblob": FakeRun(FakeStep("Rblob", 1, "large", "null", "",
			`{"type":"value","createdBy":null,"value":{"type":"blob","key":"`+BlobKey+`","size":14,"references":[]}}`)),
		"Rdict": FakeRun(FakeStep("Rdict", 1, "values", "null", "", fakeValue(
			`{"type":"dict","items":["a",{"type":"dict","items":["b",3.0]},"c",[1,{"type":"tuple","items":[true,null]}],"d",{"type":"ref","index":0}]}`,
			`{"type":"execution","executionId":"Rgood:2:1","module":"m","target":"t"}`))),
	}
}

const fakeLogs = `{"logs":[
 {"executionId":"Rgood:1:1","workspaceId":"W1","timestamp":1795417523879,"level":1,"template":"Hello, Joe!","values":{}},
 {"executionId":"Rgood:2:1","workspaceId":"W1","timestamp":1795417523900,"level":2,"template":"hello {n}","values":{"n":{"type":"raw","data":"x","references":[]},"k":{"type":"raw","data":2,"references":[]}}},
 {"executionId":"Rgood:2:1","workspaceId":"W1","timestamp":1795504000000,"level":5,"template":"\u001b[31mred","values":{}}],
 "cursor":":1795504000000:1"}`

const fakeNodes = `{"leader":"id1","quorum":true,"term":3,"index":99,"survives":1,"standing":"survives the loss of any one node","nodes":[
 {"id":"id1","name":"alpha","address":"127.0.0.1:7946","http":"127.0.0.1:7777","peer":"127.0.0.1:7947","role":"leader","state":"alive","version":"0.3.0","slots":8,"used":2,"workspace":"default","provides":{"licence":["true"],"node":["alpha"]},"resources":{"gpu":{"has":2,"used":0.5},"memory":{"has":68719476736,"used":0}},"modules":[{"name":"example1.repo","targets":2,"error":null,"serving":true,"refused":["the task example1.repo/fit (repo.py, line 3) cannot run in its own process: it is a method"]}],"self":true,"since":1795417523552},
 {"id":"id2","name":"beta","address":"127.0.0.1:8946","http":"127.0.0.1:8777","peer":"127.0.0.1:8947","role":"voter","state":"suspect","leaving":"beta is replicating values","version":"0.3.0","slots":null,"used":null,"divided":true,"modules":[{"name":"broken","targets":0,"error":"ImportError: no module named x\nline two","serving":false}],"self":false,"since":1795417523552}]}`

const fakeAudit = `{"missing":["gamma"],"entries":[
 {"time":1795417523552,"node":"alpha","who":"ann","token":"T1","role":"submit","from":"10.0.0.7","request":"POST /api/submit_workflow","outcome":"allowed","about":{"runId":"Rgood","module":"example1.repo"}},
 {"time":1795417524552,"node":"beta","who":"nobody","from":"10.0.0.8","request":"GET /api/nodes","outcome":"unauthorized"}]}`

// fakeTopics holds the documents served under /topics/workspaces/W1/.
var fakeTopics = map[string]string{
	"pools":     `{}`,
	"manifests": `{"example1.repo":{"my_workflow":{"parameters":[{"name":"name","default":null,"annotation":null},{"name":"n","default":"1","annotation":"int"}],"waitFor":[],"cache":null,"defer":null,"delay":0,"retries":null,"requires":{},"limits":{"memory":536870912,"cpu":60}}}}`,
	"workflows": `{"example1.repo/my_workflow":{"module":"example1.repo","target":"my_workflow","description":"Greets somebody.","medianMs":143,"success":0.5,
  "runs":[{"runId":"Rbad","createdAt":1795417523552,"completedAt":1795417523705,"status":"failed"},{"runId":"Rgood","createdAt":1795417500000,"completedAt":1795417500143,"status":"completed"}]},
 "example1.repo/poll":{"module":"example1.repo","target":"poll","medianMs":null,"success":null,"runs":[]}}`,
	"inputs": `{"Rwait/i2":{"runId":"Rwait","createdAt":1795417523552,"title":null,"requires":{}},"Rask/i1":{"runId":"Rask","createdAt":1795417523551,"title":"Ship it?","requires":{"team":["eu","us"]}}}`,
	"queue":  `{"Rwait:1:1":{"module":"example1.repo","target":"slow","runId":"Rwait","stepId":"Rwait:1","stepNumber":1,"attempt":1,"executeAfter":null,"createdAt":1795417523552,"assignedAt":1795417523560,"dependencies":[],"requires":{}},"Rwait:2:1":{"module":"example1.repo","target":"later","runId":"Rwait","stepId":"Rwait:2","stepNumber":2,"attempt":1,"executeAfter":null,"createdAt":1795417523553,"assignedAt":null,"dependencies":["Rwait:1:1"],"requires":{"gpu":["a","b"]},"reason":null},"Rwait:3:1":{"module":"example1.repo","target":"later","runId":"Rwait","stepId":"Rwait:3","stepNumber":3,"attempt":1,"executeAfter":null,"createdAt":1795417523554,"assignedAt":null,"dependencies":[],"requires":{"gpu":["c"]},"reason":"no node that serves the task example1.repo/later provides gpu:c"}}`,
	"concurrency": `{"warehouse":{"limit":5,"declared":[{"module":"shop","target":"load","limit":3},{"module":"shop","target":"bill","limit":4}],"set":{"limit":5,"setAt":1795417523552,"setBy":"joe"},"running":[{"executionId":"R1:2:1","module":"shop","target":"load","assignedAt":1795417523552}],"waiting":7},
 "api":{"limit":2,"rate":"10/m","declared":[{"module":"shop","target":"call","limit":null,"rate":"20/m"}],"set":{"limit":null,"rate":"10/m","setAt":1795417523552,"setBy":null},"running":[],"waiting":3},
 "customer:{id}":{"limit":1,"declared":[{"module":"shop","target":"bill","limit":1}],"set":null,"running":[],"waiting":0},"old":{"limit":null,"declared":[],"set":null,"running":[],"waiting":0}}`,
	"secrets": `{"DB_URL":{"workspaceId":"W1","setAt":1795417523552,"setBy":"joe"},"API_KEY":{"workspaceId":"W3","setAt":1795417523552,"setBy":null,"locked":true}}`,
	"events": `{"pending":[{"id":"E1","key":"paid:8","preview":"{\"amount\": 5}","sentAt":1795417523552,"expiresAt":1796022323552}],"pendingCount":3,
 "waits":[{"key":"paid:7","runId":"Rwait","stepId":"Rwait:1","module":"shop","target":"order","status":"waiting","createdAt":1795417523552}],"waitCount":1}`,
	"state": `{"cursor":{"current":{"workspaceId":"W1","version":3,"preview":"{\"page\": 3}","setAt":1795417523552,"runId":"Rgood","workflow":"shop/load"},"lockedBy":null,"waiting":0},
 "pending":{"current":null,"lockedBy":"Rwait","waiting":2}}`,
	"state/cursor": `{"current":{"content":{"value":{"type":"raw","data":{"type":"dict","items":["page",3]},"references":[]}}},"history":[
 {"version":3,"preview":"{\"page\": 3}","setAt":1795417523552,"runId":"Rgood","workflow":"shop/load"},{"version":2,"deleted":true,"setAt":1795417500000,"setBy":"joe"}]}`,
	"state/pending": `{"current":null,"lockedBy":"Rwait","waiting":2}`,
	"schedules": `{"nightly":{"module":"example1.repo","target":"my_workflow","arguments":[{"type":"raw","data":"Joe","references":[]}],"requires":{"node":["id1"]},"cron":"0 2 * * *","every":null,"timezone":"Europe/Berlin","overlap":"skip","catchUp":3600000,"jitter":0,"declared":false,"paused":false,"reason":null,"next":1795417200000,"waiting":[1795330800000],"past":[{"at":1795071600000,"before":1795244400000,"runId":null,"skipped":"missed"},{"at":1795244400000,"runId":"Rgood","skipped":null,"status":"completed"}]},
 "example1.repo/poll":{"module":"example1.repo","target":"poll","arguments":[],"requires":{},"cron":null,"every":900000,"timezone":"UTC","overlap":"queue","catchUp":"all","jitter":0,"declared":true,"paused":true,"reason":null,"next":null,"waiting":[],"past":[{"at":1795244400000,"runId":null,"skipped":"the previous run had not finished"}],
  "stranded":{"runId":"Rwait","reason":"no node that serves the workflow example1.repo/poll provides licens:true; there is licence:true"}}}`,
	"sessions": `{"7vZHRdsHcFtSl":{"connected":true,"executing":1,"concurrency":8,"poolName":null,"node":"alpha","targets":{"example1.repo":["build_greeting","my_workflow"],"coflux.shell":["run"]},"provides":{"node":["alpha"]},"accepts":{},"workerState":"active","executions":1}}`,
}

const fakeRunList = `{"runs":[{"runId":"Rwait","module":"example1.repo","target":"slow","createdAt":1795417523552,"completedAt":null,"status":"running","steps":2},{"runId":"Rgood","module":"example1.repo","target":"my_workflow","createdAt":1795417523552,"completedAt":1795417523705,"status":"completed","steps":2}],"cursor":"c2"}`

// fakeFilteredRuns is the list of runs returned for a status filter.
const fakeFilteredRuns = `{"runs":[{"runId":"Rask","module":"example1.repo","target":"ship","createdAt":1795417523552,"completedAt":null,"status":"waiting","steps":1,"arguments":"7, \"eu\"","question":"Ship it?","executionId":"Rask:1:3"},{"runId":"Rbad","parent":"Rask","module":"example1.repo","target":"fails","createdAt":1795417523552,"completedAt":1795417523705,"status":"failed","steps":2,"error":"ValueError: bad name","executionId":"Rnone:1:1"}],"cursor":null}`

func NewFakeNode() *FakeNode {
	n := &FakeNode{}
	mux := http.NewServeMux()
	text := func(s string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if (r.Header.Get("X-Project") == "minority" || r.Header.Get("X-Project") == "isolated") && r.URL.Query().Get("consistency") != "stale" {
				Refuse(w, 503, `{"error":"no_quorum","message":"this node cannot reach a majority","hint":"?consistency=stale"}`)
				return
			}
			w.Header().Set("Coflux-Index", "99")
			w.Header().Set("Coflux-Stale-For", map[bool]string{true: "-1", false: "2500"}[r.Header.Get("X-Project") == "isolated"])
			_, _ = io.WriteString(w, s)
		}
	}
	mux.HandleFunc("GET /topics/workspaces", text(`{"W1":{"name":"default","baseId":null,"state":"active"},"W2":{"name":"old","baseId":null,"state":"archived"},"W3":{"name":"staging","baseId":"W1","state":"paused","pausedBy":"ann"}}`))
	for name, doc := range fakeTopics {
		mux.HandleFunc("GET /topics/workspaces/W1/"+name, text(doc))
		mux.HandleFunc("GET /topics/workspaces/W3/"+name, text("{}"))
	}
	mux.HandleFunc("GET /api/schedule_runs", text(`{"cursor":null,"entries":[
 {"at":1795330800000,"status":"pending"},{"at":1795244400000,"runId":"Rgood","status":"completed"}]}`))
	mux.HandleFunc("GET /api/failures", text(`{"groups":[],"groupCount":0,"total":0,"unknown":{"total":10000,"inFailedRuns":0,"effects":[
 {"key":"charge:7","target":"charge","stepId":"Rgone:2","at":1795417523552,"remedies":[{"when":"if it had none","command":"coflux once forget --undone 'charge:7'"}]},
 {"target":"wire","stepId":"Rgood:3","items":5,"at":1795417523552,"workflow":"shop/pay","runStatus":"completed",
  "remedies":[{"when":"to leave it as it is","command":"coflux failures dismiss Rgood:3"}]}]}}`))
	mux.HandleFunc("POST /api/dismiss_outcome", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"stepId":"Rgood:3"`) {
			Refuse(w, 400, `{"error":"bad_request","message":"the step has no unknown outcome"}`)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	mux.HandleFunc("GET /api/why", text(`{"over":true,"causes":[]}`))
	mux.HandleFunc("GET /topics/workspaces/{w}/workflows/{module}/{target}", n.workflow)
	mux.HandleFunc("GET /topics/workspaces/{w}/runs/{run}", n.run)
	mux.HandleFunc("GET /api/runs", func(w http.ResponseWriter, r *http.Request) {
		doc := fakeRunList
		if r.URL.Query().Get("status") != "" {
			doc = fakeFilteredRuns
		}
		if r.URL.Query().Get("workflow") == "nothing" {
			doc = `{"runs":[],"cursor":null}`
		}
		text(doc)(w, r)
	})
	mux.HandleFunc("GET /api/nodes", text(fakeNodes))
	mux.HandleFunc("GET /api/audit", func(w http.ResponseWriter, r *http.Request) {
		page := fakeAudit
		if r.URL.Query().Get("who") == "nobody-else" {
			page = `{"entries":[],"missing":[]}`
		}
		text(page)(w, r)
	})
	mux.HandleFunc("GET /api/schedule_times", text(`{"times":["2026-12-24T02:00:00+01:00","2026-12-25T02:00:00+01:00"]}`))
	mux.HandleFunc("POST /api/run_schedule", text(`{"runId":"Rgood"}`))
	mux.HandleFunc("POST /api/remove_node", fakeRemoval())
	mux.HandleFunc("GET /api/await_run", n.await)
	mux.HandleFunc("GET /logs", func(w http.ResponseWriter, r *http.Request) {
		page := fakeLogs
		if r.URL.Query().Get("run") == "Router" {
			page = `{"logs":[{"executionId":"Router:1:1","workspaceId":"W1","timestamp":1795417523880,"level":1,"template":"outer","values":{}}],"cursor":"x"}`
		}
		if q := r.URL.Query(); q.Get("level") == "4" && (q.Get("grep") == "red" || strings.HasPrefix(q.Get("execution"), "Rgood:2")) {
			page = `{"logs":[` + fakeLogs[strings.LastIndex(fakeLogs, ` {"executionId"`):]
		}
		if r.URL.Query().Get("last") == "1" {
			page = `{"logs":[` + strings.Replace(fakeLogs[strings.LastIndex(fakeLogs, ` {"executionId"`):], `"cursor"`, `"earlier":"e","more":true,"later"`, 1)
		}
		if r.URL.Query().Get("after") != "" { // there is only one page
			page = `{"logs":[],"cursor":":1795504000000:1"}`
		}
		text(page)(w, r)
	})
	mux.HandleFunc("GET /blobs/510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1", text("[\"large\", 1.50]\n"))
	mux.HandleFunc("PUT /blobs/510b7163135eb64a7447cff9da3bf9d3928223885ac9bf29766bbd9fe8084af1", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("GET /blobs/"+BlobKey, text(`["large", 1.50]`))
	mux.HandleFunc("GET /topics/asset/{asset}", func(w http.ResponseWriter, r *http.Request) {
		doc, ok := fakeAssets[r.PathValue("asset")]
		if !ok {
			Refuse(w, 404, `{"error":"not_found","message":""}`)
			return
		}
		_, _ = io.WriteString(w, doc)
	})
	const firstToken = "Bearer cflx_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	var rotated atomic.Bool
	mux.HandleFunc("POST /api/rotate_secret", func(w http.ResponseWriter, r *http.Request) {
		rotated.Store(true)
		text(`{"adminToken":"cflx_next"}`)(w, r)
	})
	mux.HandleFunc("GET /api/discover", func(w http.ResponseWriter, r *http.Request) {
		if rotated.Load() && r.Header.Get("Authorization") == firstToken {
			Refuse(w, 401, `{"error":"unauthorized","message":""}`)
			return
		}
		text(`{"version":"0.11.0","api_version":"0.11","role":"submit","access":{"workspaces":["*"]}}`)(w, r)
	})
	mux.HandleFunc("GET /topics/tokens", func(w http.ResponseWriter, r *http.Request) {
		if authorization := r.Header.Get("Authorization"); authorization != "" {
			_, _ = fmt.Fprintf(w, `{"T9":{"name":%q,"role":"admin","workspaces":["*"]}}`, authorization)
			return
		}
		text(`{"T2":{"id":"T2","externalId":"T2","name":"ci","role":"submit","project":null,"workspaces":["prod/*","dev"],"createdAt":1795417600,"expiresAt":1795504000,"createdBy":{"type":"token","externalId":"T1"}},"T1":{"id":"T1","externalId":"T1","name":null,"role":"admin","project":null,"workspaces":["*"],"createdAt":1795417523,"expiresAt":null,"createdBy":null}}`)(w, r)
	})
	mux.HandleFunc("POST /api/create_token", func(w http.ResponseWriter, r *http.Request) {
		n.recordChange(httptest.NewRecorder(), r)
		_, _ = io.WriteString(w, `{"token":"cflx_new","tokenId":"T3","externalId":"T3"}`)
	})
	mux.HandleFunc("POST /api/create_join_token", func(w http.ResponseWriter, r *http.Request) {
		n.recordChange(httptest.NewRecorder(), r)
		_, _ = io.WriteString(w, `{"token":"cflj_new","join":"10.0.0.1:7946","uses":3,"expiresAt":1795417560}`)
	})
	(&fakeDeploys{}).routes(mux)
	fakeAlerts(mux)
	n.triggerRoutes(mux, text)
	n.calendarRoutes(mux, text)
	n.costRoutes(mux, text)
	mux.HandleFunc("POST /api/submit_workflow", n.submit)
	mux.HandleFunc("POST /api/cancel_execution", n.cancel)
	mux.HandleFunc("POST /api/create_workspace", n.create)
	mux.HandleFunc("POST /api/get_input", n.input)
	mux.HandleFunc("POST /api/respond_input", n.resolveInput)
	mux.HandleFunc("POST /api/dismiss_input", n.resolveInput)
	mux.HandleFunc("GET /topics/workspaces/{workspace}/deployments", text(`{"shop":{"version":3,"modules":["shop","example1.repo"],"versions":[
		{"version":3,"bundle":"aa","size":1200000,"modules":["shop","shop.tasks"],"environment":null,"createdAt":1795417523000,"createdBy":"ann","from":1,"executions":0},
		{"version":2,"bundle":"bb","size":1200000,"modules":["shop"],"environment":null,"createdAt":1795417500000,"createdBy":null,"from":null,"executions":20}],
		"nodes":{"alpha":"","beta":"it is importing the modules"}}}`))
	mux.HandleFunc("POST /api/rollback", func(w http.ResponseWriter, r *http.Request) {
		n.recordChange(httptest.NewRecorder(), r)
		_, _ = io.WriteString(w, `{"name":"shop","version":4,"movedStarted":{}}`)
	})
	for _, path := range []string{"update_workspace", "pause_workspace", "resume_workspace", "archive_workspace", "rerun_step",
		"register_manifests", "archive_module", "remove_deployment", "set_secret", "delete_secret", "revoke_token", "set_concurrency", "clear_concurrency", "forget_memory",
		"send_event", "delete_event", "delete_events", "set_state", "delete_state", "create_schedule", "update_schedule", "pause_schedule", "resume_schedule", "delete_schedule"} {
		mux.HandleFunc("POST /api/"+path, n.recordChange)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { Refuse(w, 404, `{"error":"not_found","message":""}`) })
	n.Server = httptest.NewServer(mux)
	return n
}

func Refuse(w http.ResponseWriter, status int, body string) {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
}

func (n *FakeNode) workflow(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.PathValue("module") == "slow" && n.importing < 5 {
		n.importing++
		Refuse(w, 503, `{"error":"importing","outcome":"not_applied",`+
			`"message":"the node alpha is still importing module slow"}`)
		return
	}
	if r.PathValue("target") == "unknown" || r.PathValue("module") != "example1.repo" && r.PathValue("module") != "slow" {
		Refuse(w, 404, `{"error":"not_found","message":"no workflow example1.repo/unknown"}`)
		return
	}
	_, _ = io.WriteString(w, `{"parameters":[],"instruction":"Greets somebody.\n\nIn any language.","configuration":{"waitFor":[],"cache":null,"defer":null,"delay":0,"retries":{"limit":2,"backoffMin":5,"backoffMax":5},"recurrent":false,"timeout":60000,"requires":{"disk":["ssd"]},"memo":true},"runs":{}}`)
}

func (n *FakeNode) run(w http.ResponseWriter, r *http.Request) {
	doc, ok := fakeRuns()[r.PathValue("run")]
	if !ok {
		Refuse(w, 404, `{"error":"not_found","message":""}`)
		return
	}
	if r.Header.Get("Accept") != "text/event-stream" {
		_, _ = io.WriteString(w, doc)
		return
	}
	doc = strings.ReplaceAll(strings.ReplaceAll(doc, "\n", " "), "\t", " ")
	_, _ = fmt.Fprintf(w, "data: {\"index\":1,\"document\":%s}\n\n", doc)
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

func (n *FakeNode) await(w http.ResponseWriter, r *http.Request) {
	var doc struct {
		Steps map[string]struct {
			Executions map[string]struct{ Result json.RawMessage }
		}
	}
	id := r.URL.Query().Get("runId")
	text, ok := fakeRuns()[id]
	if err := json.Unmarshal([]byte(text), &doc); err != nil || !ok {
		Refuse(w, 404, `{"error":"not_found","message":""}`)
		return
	}
	executions := doc.Steps[id+":1"].Executions
	result := executions[fmt.Sprint(len(executions))].Result
	if string(result) == "null" {
		_, _ = io.WriteString(w, `{"done":false,"index":9,"questions":["Rask/i2"]}`)
		return
	}
	_, _ = fmt.Fprintf(w, `{"done":true,"index":9,"result":%s}`, result)
}

func (n *FakeNode) submit(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.submitted = nil
	if err := json.NewDecoder(r.Body).Decode(&n.submitted); err != nil {
		Refuse(w, 400, `{"error":"bad_request","details":"invalid_json"}`)
		return
	}
	if id, _ := n.submitted["requestId"].(string); len(id) != 26 {
		Refuse(w, 400, `{"error":"bad_request","message":"no request id"}`)
		return
	}
	delete(n.submitted, "requestId")
	if name := n.submitted["workspace"]; name != nil && (name != "default" || n.submitted["module"] == "slow" || n.submitted["target"] == "unknown" ||
		strings.Contains(fmt.Sprint(n.submitted["arguments"]), "{'")) {
		Refuse(w, 400, `{"error":"bad_request","message":"submit stepwise to get the detailed error"}`)
		return
	}
	id, ok := map[string]string{"my_workflow": "Rgood", "fails": "Rbad", "lost": "Rgone"}[fmt.Sprint(n.submitted["target"])]
	if !ok {
		Refuse(w, 400, `{"error":"not_supported","message":"caching is not implemented yet","hint":"omit the cache option","details":{"cache":"not_supported"}}`)
		return
	}
	_, _ = fmt.Fprintf(w, `{"runId":"%[1]s","stepId":"%[1]s:1","executionId":"%[1]s:1:1","workspaceId":"W1"}`, id)
}

func (n *FakeNode) cancel(w http.ResponseWriter, r *http.Request) {
	var body struct{ ExecutionID string }
	_ = json.NewDecoder(r.Body).Decode(&body)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cancelled = body.ExecutionID; strings.Contains(n.cancelled, "Rnone") {
		Refuse(w, 404, `{"error":"not_found","message":""}`)
		return
	}
	_, _ = io.WriteString(w, "{}")
}

func (n *FakeNode) create(w http.ResponseWriter, r *http.Request) {
	var body struct{ Name, BaseID, RequestID string }
	_ = json.NewDecoder(r.Body).Decode(&body)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case len(body.RequestID) != 26:
		Refuse(w, 400, `{"error":"bad_request","message":"no request id"}`)
		return
	case body.Name == "default":
		Refuse(w, 400, `{"error":"bad_request","message":"","details":{"name":"exists"}}`)
		return
	}
	n.created = strings.TrimSpace(body.Name + " " + body.BaseID)
	_, _ = io.WriteString(w, `{"id":"W9"}`)
}

// recordChange records a mutating request. The first workspace cannot be archived, because another
// workspace is based on it. Only the first run's steps can be rerun.
func (n *FakeNode) recordChange(w http.ResponseWriter, r *http.Request) {
	var body map[string]any
	_ = json.NewDecoder(r.Body).Decode(&body)
	if id, _ := body["requestId"].(string); len(id) != 26 && !strings.HasSuffix(r.URL.Path, "_token") {
		Refuse(w, 400, `{"error":"bad_request","message":"no request id"}`)
		return
	}
	delete(body, "requestId")
	text, _ := json.Marshal(body)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = append(n.changed, strings.TrimPrefix(r.URL.Path, "/api/")+" "+string(text))
	step, _ := body["stepId"].(string)
	switch {
	case r.URL.Path == "/api/send_event" && body["key"] == "paid:7":
		_, _ = io.WriteString(w, `{"eventId":"E3","runId":"Rwait"}`)
	case r.URL.Path == "/api/delete_events":
		_, _ = io.WriteString(w, `{"count":5}`)
	case r.URL.Path == "/api/send_event":
		_, _ = fmt.Fprintf(w, `{"eventId":"E3","repeated":%t}`, body["idempotencyKey"] == "used")
	case r.URL.Path == "/api/archive_workspace" && body["workspaceId"] == "W1":
		Refuse(w, 400, `{"error":"bad_request","message":"","details":{"workspaceId":"has_dependencies"}}`)
	case strings.HasPrefix(fmt.Sprint(body["cron"]), "61 "):
		Refuse(w, 400, `{"error":"bad_request","message":"the cron expression \"61 * * * *\" has an invalid minute: \"61\""}`)
	case r.URL.Path == "/api/create_schedule" && strings.HasPrefix(fmt.Sprint(body["name"]), "alpha.known"):
		Refuse(w, 400, `{"error":"bad_request","message":"","details":{"name":"exists"}}`)
	case step == "":
		w.WriteHeader(http.StatusNoContent)
	case !strings.HasPrefix(step, "Rgood:") && !strings.HasPrefix(step, "Rfixed:"):
		Refuse(w, 404, `{"error":"not_found","message":""}`)
	default:
		_, _ = fmt.Fprintf(w, `{"executionId":"%s:2","attempt":2}`, step)
	}
}

// Report returns the changes requested of the node, for use in test scripts.
func (n *FakeNode) Report(t testing.TB) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	doc := map[string]any{"submitted": n.submitted, "cancelled": n.cancelled, "created": n.created}
	if n.changed != nil {
		doc["changed"] = n.changed
	}
	b, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return string(b) + "\n"
}
