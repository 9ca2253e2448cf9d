package apitest

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"github.com/oklog/ulid/v2"
)

// Token creates a token and returns its text and ID.
func (m *MemoryNode) Token(role string, expiresAt int64, workspaces ...string) (text, id string) {
	m.T.Helper()
	token := trust.NewToken(trust.APIPrefix, trust.Fingerprint{})
	id = m.Must(&auth.CreateToken{Hash: token.Hash(), Role: role, Workspaces: workspaces, ExpiresAt: expiresAt}).TokenID
	return token.Text(), id
}

// SetDeskOwner marks a run as started at the desk by the given principal.
func (m *MemoryNode) SetDeskOwner(id string, owner core.Principal) {
	m.T.Helper()
	run := m.Store.View().Run(id)
	m.PutRow(&state.DeskRun{Owner: owner.Owner(), Run: id, Workspace: run.Workspace, Module: run.Module, Target: run.Target, Parameters: []string{"a"}, CreatedAt: run.CreatedAt})
}

func (m *MemoryNode) PutRow(row state.Row) {
	m.T.Helper()
	scratch := m.Store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Setting{Name: state.SettingSchema, Value: int64(state.Supported.MaxSchema())})
		tx.Put(row)
		return nil
	}); err != nil {
		m.T.Fatal(err)
	}
	data, err := scratch.Entry(m.Now()).Encode()
	if err == nil {
		err = m.Store.Apply(data)
	}
	if err != nil {
		m.T.Fatal(err)
	}
}

var Update = flag.Bool("update", false, "rewrite the golden files")

// Golden compares a JSON document with testdata/<name>.json.
func Golden(t *testing.T, name string, doc []byte) {
	t.Helper()
	var pretty bytes.Buffer
	if err := json.Indent(&pretty, doc, "", "  "); err != nil {
		t.Fatalf("%v: %s", err, doc)
	}
	path := filepath.Join("testdata", name+".json")
	if *Update {
		if err := os.WriteFile(path, pretty.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), pretty.String()); diff != "" {
		t.Error(diff)
	}
}

func WorkflowTarget(module, name string) state.DeclaredTarget {
	return state.DeclaredTarget{Module: module, Name: name, Type: state.TypeWorkflow}
}

func TaskTarget(module, name string) state.DeclaredTarget {
	return state.DeclaredTarget{Module: module, Name: name, Type: state.TypeTask}
}

const TestStart = 1_795_417_523_000

// NewClockedNode returns a node whose log time advances by one millisecond with each decision.
func NewClockedNode(t testing.TB) *MemoryNode {
	m := NewMemoryNode(t)
	at := int64(TestStart)
	m.Now = func() int64 { at++; return at }
	return m
}

func (m *MemoryNode) Submit(workspace, module, target string, arguments ...state.Value) core.ExecutionResponse {
	var id ulid.ULID
	_ = id.SetTime(uint64(m.Now()))
	m.Mu.Lock()
	_ = id.SetEntropy([]byte{byte(m.random.IntN(256)), byte(m.random.IntN(256)), 0, 0, 0, 0, 0, 0, 0, 0})
	m.Mu.Unlock()
	return m.Must(&core.SubmitRun{RequestID: id.String(), Workspace: workspace, Module: module, Target: target, Arguments: arguments})
}

func (m *MemoryNode) Finish(session, execution string, r state.Result) {
	m.Must(&executions.ReportResult{Session: session, Execution: execution, Result: r})
}

// Example returns a node with one object of each kind, and the ID of its run.
func Example(t testing.TB) (*MemoryNode, *api.Server, string, string) {
	m := NewClockedNode(t)
	s, w := m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", WorkflowTarget("shop.flows", "checkout"), TaskTarget("shop.flows", "pay"), TaskTarget("shop.flows", "ask"))
	big := bytes.Repeat([]byte("1"), 5000)
	a := m.Submit(w, "shop.flows", "checkout", state.Value{Data: []byte(`{"type":"dict","items":["order",7.0]}`)},
		state.Value{BlobKey: blob.KeyOf(big), Size: 5000})
	group := 3
	call := func(n int64, target string) string {
		retries := map[string]*state.Retries{"pay": {Limit: Ptr(1), BackoffMin: 60_000, BackoffMax: 90_000}}[target]
		return m.Must(&calls.SubmitStep{Session: "sess1", Parent: a.ExecutionID, Number: n, Module: "shop.flows", Target: target,
			Type: state.TypeTask, Options: state.Options{Timeout: 2000, Retries: retries}, CallOptions: calls.CallOptions{Group: &group}}).ExecutionID
	}
	m.Must(&calls.RegisterGroup{Session: "sess1", Execution: a.ExecutionID, ID: 3, Name: "payments"})
	pay, ask, cancelledID := call(1, "pay"), call(2, "ask"), call(3, "nobody")
	m.Must(&calls.AddDependency{Session: "sess1", Execution: a.ExecutionID, On: []string{pay, ask}})
	retryable := true
	m.Finish("sess1", pay, state.Result{Type: state.ResultError, Error: &state.Error{Type: "shop.Declined", Message: "no <money>",
		Retryable: &retryable, Frames: []state.Frame{{File: "flows.py", Line: 12, Name: "pay", Code: "raise Declined()"}, {File: "x.py", Line: 1}}}})
	m.Must(&runs.Cancel{Workspace: w, Execution: cancelledID})
	m.Finish("sess1", ask, state.Result{Type: state.ResultTimeout})
	m.Finish("sess1", a.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{
		Data: []byte(`[{"type":"ref","index":0}]`), References: []state.Reference{{Kind: "execution", ID: pay},
			{Kind: "fragment", Format: "json", BlobKey: "cd", Size: 7, Metadata: []byte(`{"model":"m.M"}`)}, {Kind: "fragment", Format: "bytes", BlobKey: "ef"}}}})
	m.Submit(w, "shop.flows", "checkout")
	m.Submit(w, "other", "flow")
	m.Register(w, "shop.flows", map[string]apitype.Definition{"checkout": {
		Parameters: []apitype.Parameter{{Name: "order"}, {Name: "note", Default: Ptr(`"x"`), Annotation: Ptr("str")}}, WaitFor: []int{0},
		Delay: 5, Instruction: Ptr("Checks <out>."), Requires: map[string][]string{"region": {"eu"}},
		Cache: &apitype.Cache{Params: json.RawMessage("true"), MaxAge: Ptr(int64(60000))}, Retries: &apitype.Retries{Limit: Ptr(2), BackoffMin: 1, BackoffMax: 2},
	}, "plain": {}})
	m.Nodes.Doc = apitype.Nodes{Leader: Ptr("n1"), Quorum: true, Term: 4, Index: 17, Survives: 1, Standing: "survives the loss of any one node", Nodes: []apitype.Node{
		{ID: "n1", Name: "alpha", Address: "127.0.0.1:7946", HTTP: "127.0.0.1:7777", Peer: "127.0.0.1:7947", Role: "leader", State: "alive",
			Version: "test", Python: "3.12.1", Platform: "x86_64 glibc 2.36", Slots: Ptr(4), Used: Ptr(1), Resources: map[string]apitype.ResourceUse{"gpu": {Has: 2, Used: 0.5}}, Self: true, Since: TestStart, Project: "default", Workspace: "default", Provides: map[string][]string{"licence": {"true"}}, Modules: []apitype.NodeModule{{Name: "shop.flows", Targets: 3, Serving: true}}},
		{ID: "n2", Name: "beta", Role: "none", State: "gone"},
	}}
	return m, s, w, a.RunID
}

func Ptr[T any](v T) *T { return &v }

// NodeWithInputs returns a node with a run that requests three inputs and waits for the first two.
func NodeWithInputs(t testing.TB) (m *MemoryNode, s *api.Server, workspace, run string) {
	m = NewClockedNode(t)
	s, workspace = m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", WorkflowTarget("shop.flows", "checkout"), TaskTarget("shop.flows", "pay"))
	root := m.Submit(workspace, "shop.flows", "checkout")
	submitInput := func(n int64, q calls.SubmitInput) string {
		q.Session, q.Execution, q.Number = "sess1", root.ExecutionID, n
		return m.Must(&q).InputID
	}
	first := submitInput(1, calls.SubmitInput{Key: "ship", Template: "Ship {order} to **{who}**?", Title: "Ship <it>?", Actions: []string{"Ship", "Keep"},
		Schema: `{"type":"object","properties":{"a":{"type":"integer"}},"required":["a"]}`, Initial: []byte(`{"a":1.0}`), Requires: state.Tags{"team": {"eu", "us"}},
		Placeholders: []state.Placeholder{{Name: "order", Value: state.Value{Data: []byte(`7.0`)}}, {Name: "who", Value: state.Value{Data: []byte(`"Joe"`)}}}})
	second := submitInput(2, calls.SubmitInput{Template: "Go on?"})
	submitInput(3, calls.SubmitInput{Template: "Nobody waits for this"})
	submitInput(4, calls.SubmitInput{Template: "Go on?", Key: "k"})
	submitInput(5, calls.SubmitInput{Template: "Go on?", Key: "k"})
	m.Must(&calls.SubmitStep{Session: "sess1", Parent: root.ExecutionID, Number: 6, Module: "shop.flows", Target: "pay", Type: state.TypeTask,
		Arguments: []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: "input", ID: first}}}}})
	m.Must(&calls.AddDependency{Session: "sess1", Execution: root.ExecutionID, On: []string{first, second}})
	return m, s, workspace, root.RunID
}

// NodeWithRuns returns a node with one run in each state. names maps the run IDs to descriptive
// names.
func NodeWithRuns(t testing.TB) (m *MemoryNode, s *api.Server, workspace string, names map[string]string) {
	m = NewMemoryNode(t)
	now := time.Now().UnixMilli() - 1000
	m.Now = func() int64 { now++; return now } // gives each run a unique timestamp
	s, workspace = m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", WorkflowTarget("sales", "forecast"), WorkflowTarget("shop", "forecast"), WorkflowTarget("shop", "ship"))
	names = map[string]string{}
	start := func(name, module, target string, arguments ...state.Value) string {
		a := m.Submit(workspace, module, target, arguments...)
		names[a.RunID] = name
		return a.ExecutionID
	}
	m.Finish("s1", start("done", "sales", "forecast", state.Value{Data: []byte(`{"type":"dict","items":["days",30]}`)}), state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	m.Finish("s1", start("broken", "sales", "forecast"), state.Result{Type: state.ResultError, Error: &state.Error{Type: "shop.OutOfStock", Message: "no tea\nat all"}})
	m.Must(&runs.Cancel{Workspace: workspace, Execution: start("cancelled", "shop", "forecast")})
	waiting := start("waiting", "shop", "ship")
	question := m.Must(&calls.SubmitInput{Session: "s1", Execution: waiting, Number: 1, Template: "Ship it?\nNow?"}).InputID
	m.Must(&calls.AddDependency{Session: "s1", Execution: waiting, On: []string{question}})
	start("running", "shop", "ship")
	start("queued", "shop", "unknown")
	m.Archive.Runs = []archive.Run{{Run: "Rold", Module: "sales", Target: "forecast", CreatedAt: 1, CompletedAt: 9, Outcome: "abandoned"}}
	names["Rold"] = "abandoned"
	return m, s, workspace, names
}

// PutPack adds the row of a file with all runs of the fake archive.
func (m *MemoryNode) PutPack(workspace string) {
	pack := &state.Pack{ID: "P0", Workspace: workspace, BlobKey: "key"}
	var ids []string
	for i := range m.Archive.Runs {
		run := &m.Archive.Runs[i]
		if run.Run == "" {
			run.Run = fmt.Sprint("R", i)
		}
		ids, pack.Last = append(ids, run.Run), max(pack.Last, run.CreatedAt)
	}
	pack.Runs = state.JoinIDs(ids...)
	m.PutRow(pack)
}

// RunVersion deploys files, in which "-> TARGET" is a link, and returns a finished run of them.
func (m *MemoryNode) RunVersion(w string, version int, files map[string]string) string {
	m.T.Helper()
	var archive bytes.Buffer
	tw := tar.NewWriter(&archive)
	for name, text := range files {
		header := &tar.Header{Name: name, Size: int64(len(text))}
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			header, text = &tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}, ""
		}
		if err := tw.WriteHeader(header); err != nil {
			m.T.Fatal(err)
		}
		_, _ = tw.Write([]byte(text))
	}
	_ = tw.Close()
	content := zstd.EncodeTo(nil, archive.Bytes())
	key := blob.KeyOf(content)
	if err := m.Blobs.PutKey(m.T.Context(), key, bytes.NewReader(content)); err != nil {
		m.T.Fatal(err)
	}
	m.Must(&deployments.Deploy{Workspace: w, Name: "shop", Expects: version - 1, BlobKey: key, Imports: []string{"m"}, Modules: []core.ModuleManifest{{Module: "m"}},
		Git: &state.GitCommit{Commit: fmt.Sprint("commit", version)}})
	session, target := fmt.Sprint("S", version), state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: m.Store.View().CodeForModule(w, "m")}
	m.OpenSession(session, session, session, target)
	m.Mu.Lock()
	m.Soft.Sessions[session] = query.SoftSession{Serves: map[state.Class]bool{target.Class(w): true}}
	m.Mu.Unlock()
	root := m.Submit(w, "m", "flow")
	m.Finish(session, root.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	return root.RunID
}
