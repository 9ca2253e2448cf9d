package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// memoryNode is a node without a network. It commits the real scheduler's decisions immediately to
// a real store.
type memoryNode struct {
	t       testing.TB
	store   *state.Store
	now     func() int64
	archive *fakeArchive
	nodes   *fakeNodes
	modules *fakeModules
	logs    *fakeEntries
	metrics *fakeEntries
	blobs   *fakeBlobs
	secrets *vault.Vault

	mu             sync.Mutex // guards the rest
	random         *rand.Rand
	soft           core.Soft
	requestedItems []string // stream items
	noQuorum       bool
	behind         bool
	busy           bool
}

func newMemoryNode(t testing.TB) *memoryNode {
	secrets, err := vault.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	return &memoryNode{t: t, store: state.New(), now: func() int64 { return time.Now().UnixMilli() },
		archive: &fakeArchive{Reader: archive.NewReader(nil, "")}, nodes: &fakeNodes{t: t}, modules: &fakeModules{}, logs: &fakeEntries{pageSize: 2}, metrics: &fakeEntries{pageSize: 100},
		blobs: &fakeBlobs{content: map[string][]byte{}}, secrets: secrets,
		random: rand.New(rand.NewPCG(1, 2)), soft: core.Soft{Sessions: map[string]core.SoftSession{}}}
}

// serve returns the API of the node.
func (m *memoryNode) serve(c Config) *Server {
	c.State, c.Archive, c.Nodes, c.Modules, c.Logs, c.Metrics, c.Blobs, c.Secrets = m, m.archive, m.nodes, m.modules, m.logs, m.metrics, m.blobs, m.secrets
	c.ResolveSecret = func(_ *state.View, _, name string) apitype.WorkerSecret { return apitype.WorkerSecret{Name: name} }
	c.Project, c.StoreValue, c.RegisterStreamReader = "default", m.storeValue, m.registerStreamReader
	c.ParseCall = agent.ClientCall
	c.CheckRun = func(_ context.Context, q scheduler.RunCheck) (*apitype.RunCheck, error) {
		return &apitype.RunCheck{RunID: q.Run, Status: "matches"}, nil
	}
	c.Retention = func() (Retention, error) { return emptyRetention{}, nil }
	c.TriggerPoller = func() (Poller, error) { return emptyPoller{}, nil }
	c.ReplaceSecret = func(context.Context) (string, error) { return "cflx_new", nil }
	c.Trace = func(id string) []apitype.TraceEvent {
		return []apitype.TraceEvent{{ExecutionID: id, Stage: "submit_received", Node: "alpha", At: 1}}
	}
	c.AttachWorker = func(ctx context.Context, project string, conn *websocket.Conn) { // sends the project, and closes after the first message
		defer conn.CloseNow()
		_ = conn.Write(ctx, websocket.MessageText, []byte(project))
		_, _, _ = conn.Read(ctx)
	}
	c.Backup = func(_ context.Context, w io.Writer, q apitype.BackupQuery) error {
		if q.Base == "none" {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, q.Without)
		}
		_, err := fmt.Fprintf(w, "backup excluding %s from %s", q.Without, q.BaseName)
		if q.Base == "broken" {
			err = errors.New("broken")
		}
		return err
	}
	s := New(c)
	m.t.Cleanup(s.Stop)
	return s
}

// server returns the API of a node with the workspace "default", and that workspace's ID.
func (m *memoryNode) server(ui http.Handler) (*Server, string) {
	a := m.must(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	return m.serve(Config{Logger: hclog.NewNullLogger(), Version: "test", AllowedHosts: []string{"node1", "10.1.2.3", "", "0.0.0.0", "::"}, UI: ui}), a.WorkspaceID
}

func (m *memoryNode) must(r core.Request) core.Response {
	m.t.Helper()
	reply, err := m.Decide(m.t.Context(), r)
	if err != nil || reply.Err != nil {
		m.t.Fatalf("%s: %v %v", scheduler.Name(r), err, reply.Err)
	}
	return reply.Response
}

func (m *memoryNode) Decide(_ context.Context, r core.Request) (core.Reply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.noQuorum:
		return core.Reply{}, apitype.NoQuorum()
	case m.busy:
		return core.Reply{}, fmt.Errorf("send request to leader: %w", &core.Error{Code: core.CodeOverloaded, Message: "too many requests are waiting to be decided"})
	}
	scratch := m.store.Scratch()
	now := m.now()
	out := scheduler.Step(scratch, core.Input{Now: now, Random: m.random, Soft: m.soft, Requests: []core.Request{r}})
	if !scratch.Empty() {
		data, err := scratch.Entry(now).Encode()
		if err != nil {
			return core.Reply{}, err
		}
		if err := m.store.Apply(data); err != nil {
			return core.Reply{}, err
		}
	}
	reply := out.Replies[0]
	reply.Index = m.store.Index()
	return reply, nil
}

func (m *memoryNode) Read(ctx context.Context, stale bool) (ReadResult, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.noQuorum && !stale {
		return ReadResult{}, apitype.NoQuorum()
	}
	if m.behind && !stale {
		return ReadResult{}, BehindError(nil)
	}
	r := ReadResult{View: m.store.View()}
	if m.noQuorum {
		r.StaleFor = 1500 * time.Millisecond
	}
	return r, ctx.Err()
}

func (m *memoryNode) storeValue(ctx context.Context, json []byte) (state.Value, error) {
	if len(json) <= 4<<10 {
		return state.Value{Data: json}, nil
	}
	key := blob.KeyOf(json)
	return state.Value{BlobKey: key, Size: int64(len(json))}, m.blobs.PutKey(ctx, key, bytes.NewReader(json))
}

func (m *memoryNode) registerStreamReader(stream string, item int64) (func(), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requestedItems = append(m.requestedItems, fmt.Sprintf("%s %d", stream, item))
	return func() {}, nil
}

// register registers the workflows of a module.
func (m *memoryNode) register(workspace, module string, flows map[string]apitype.Definition) {
	m.t.Helper()
	manifest := core.ModuleManifest{Module: module}
	for name, f := range flows {
		w, err := definition.Registration(name, f)
		if err != nil {
			m.t.Fatal(err)
		}
		manifest.Workflows = append(manifest.Workflows, w)
	}
	m.must(&deployments.RegisterManifests{Workspace: workspace, Modules: []core.ModuleManifest{manifest}})
}

// openSession opens a session in which the node can be assigned the given targets.
func (m *memoryNode) openSession(id, node, name string, targets ...state.DeclaredTarget) {
	r := &core.OpenSession{Session: id, Project: "default", Workspace: "default", Node: node, NodeName: name, Boot: "1", Slots: 4, Targets: targets, Schema: m.store.View().Schema()}
	w := m.must(r).WorkspaceID
	m.must(&membership.RecordMember{ID: node, Name: name})
	serves := map[state.Class]bool{}
	for _, t := range targets {
		serves[state.Class{Workspace: w, Module: t.Module, Target: t.Name, Type: t.Type}] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.soft.Sessions[id] = core.SoftSession{Serves: serves}
}

// doRequest sends a request to the handler and returns the response.
func doRequest(s *Server, method, path, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://localhost:7777"+path, strings.NewReader(body))
	if method == "POST" {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			r.Host = header[i+1]
			continue
		}
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	checkDescribed(s.State.(*memoryNode).t, r, body, w)
	return w
}

// emptyPoller is a Poller whose polls find nothing.
type emptyPoller struct{}

func (emptyPoller) PollStatuses(string) map[string]wire.PollStatus { return nil }
func (emptyPoller) PollSoon(string, string)                        {}
func (emptyPoller) TestPoll(context.Context, *state.Trigger) (wire.PollStatus, error) {
	return wire.PollStatus{At: 1}, nil
}

// emptyRetention is the Retention of a mesh whose runs use no disk space.
type emptyRetention struct{}

func (emptyRetention) Usage(_ context.Context, workspaces map[string]string) (*apitype.DiskUsage, error) {
	doc := &apitype.DiskUsage{Workspaces: []*apitype.WorkspaceDiskUsage{}, LargestRuns: []apitype.RunDiskUsage{}}
	for id, name := range workspaces {
		doc.Workspaces = append(doc.Workspaces, &apitype.WorkspaceDiskUsage{WorkspaceID: id, Name: name, Workflows: []*apitype.WorkflowDiskUsage{}})
	}
	return doc, nil
}

func (emptyRetention) Preview(context.Context, map[string]int64) (*apitype.RetentionPreview, error) {
	return &apitype.RetentionPreview{}, nil
}

func (emptyRetention) Delete(_ context.Context, req *apitype.DeleteRunsRequest) (*apitype.DeletedRuns, error) {
	return &apitype.DeletedRuns{Deleted: req.RunIDs, Failed: map[string]string{}, Called: []string{}}, nil
}

func (emptyRetention) ReleaseUploads(context.Context) error { return nil }
