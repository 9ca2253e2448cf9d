package apitest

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
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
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
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
)

// MemoryNode is a node without a network. It commits the real scheduler's decisions immediately to
// a real store.
type MemoryNode struct {
	T       testing.TB
	Store   *state.Store
	Now     func() int64
	Archive *fakeArchive
	Nodes   *fakeNodes
	Modules *fakeModules
	Logs    *fakeEntries
	Metrics *fakeEntries
	Blobs   *fakeBlobs
	Secrets *vault.Vault

	Mu             sync.Mutex // guards the rest
	random         *rand.Rand
	Soft           query.Soft
	RequestedItems []string // stream items
	NoQuorum       bool
	Behind         bool
	Busy           bool
}

func NewMemoryNode(t testing.TB) *MemoryNode {
	secrets, err := vault.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	return &MemoryNode{T: t, Store: state.New(), Now: func() int64 { return time.Now().UnixMilli() },
		Archive: &fakeArchive{Reader: archive.NewReader(nil, "")}, Nodes: &fakeNodes{t: t}, Modules: &fakeModules{}, Logs: &fakeEntries{PageSize: 2}, Metrics: &fakeEntries{PageSize: 100},
		Blobs: &fakeBlobs{Content: map[string][]byte{}}, Secrets: secrets,
		random: rand.New(rand.NewPCG(1, 2)), Soft: query.Soft{Sessions: map[string]query.SoftSession{}}}
}

// Serve returns the API of the node.
func (m *MemoryNode) Serve(c base.Config) *api.Server {
	c.State, c.Archive, c.Nodes, c.Modules, c.Logs, c.Metrics, c.Blobs, c.Secrets = m, m.Archive, m.Nodes, m.Modules, m.Logs, m.Metrics, m.Blobs, m.Secrets
	c.ResolveSecret = func(_ *state.View, _, name string) apitype.WorkerSecret { return apitype.WorkerSecret{Name: name} }
	c.Project, c.StoreValue, c.RegisterStreamReader = "default", m.storeValue, m.registerStreamReader
	c.ParseCall = agent.ClientCall
	c.Scratch = m.Store.Scratch
	c.CheckRun = func(_ context.Context, q scheduler.RunCheck) (*apitype.RunCheck, error) {
		return &apitype.RunCheck{RunID: q.Run, Status: "matches"}, nil
	}
	c.Retention = func() (base.Retention, error) { return emptyRetention{}, nil }
	c.TriggerPoller = func() (base.Poller, error) { return emptyPoller{}, nil }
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
	s := api.New(c)
	m.T.Cleanup(s.Stop)
	return s
}

// Server returns the API of a node with the workspace "default", and that workspace's ID.
func (m *MemoryNode) Server(ui http.Handler) (*api.Server, string) {
	a := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	return m.Serve(base.Config{Logger: hclog.NewNullLogger(), Version: "test", AllowedHosts: []string{"node1", "10.1.2.3", "", "0.0.0.0", "::"}, UI: ui}), a.WorkspaceID
}

func (m *MemoryNode) Must[R any](r core.RequestFor[R]) R {
	m.T.Helper()
	reply, err := m.Decide(m.T.Context(), r)
	if err != nil || reply.Err != nil {
		m.T.Fatalf("%s: %v %v", scheduler.Name(r), err, reply.Err)
	}
	return reply.To(r).Response
}

func (m *MemoryNode) Decide(_ context.Context, r core.Request) (core.Reply, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	switch {
	case m.NoQuorum:
		return core.Reply{}, apitype.NoQuorum()
	case m.Busy:
		return core.Reply{}, fmt.Errorf("send request to leader: %w", &core.Error{Code: core.CodeOverloaded, Message: "too many requests are waiting to be decided"})
	}
	scratch := m.Store.Scratch()
	now := m.Now()
	out := scheduler.Step(scratch, core.Input{Now: now, Random: m.random, Soft: m.Soft, Requests: []core.Request{r}})
	if !scratch.Empty() {
		data, err := scratch.Entry(now).Encode()
		if err != nil {
			return core.Reply{}, err
		}
		if err := m.Store.Apply(data); err != nil {
			return core.Reply{}, err
		}
	}
	reply := out.Replies[0]
	reply.Index = m.Store.Index()
	return reply, nil
}

func (m *MemoryNode) Read(ctx context.Context, stale bool) (base.ReadResult, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.NoQuorum && !stale {
		return base.ReadResult{}, apitype.NoQuorum()
	}
	if m.Behind && !stale {
		return base.ReadResult{}, base.BehindError(nil)
	}
	r := base.ReadResult{View: m.Store.View()}
	if m.NoQuorum {
		r.StaleFor = 1500 * time.Millisecond
	}
	return r, ctx.Err()
}

func (m *MemoryNode) storeValue(ctx context.Context, json []byte) (state.Value, error) {
	if len(json) <= 4<<10 {
		return state.Value{Data: json}, nil
	}
	key := blob.KeyOf(json)
	return state.Value{BlobKey: key, Size: int64(len(json))}, m.Blobs.PutKey(ctx, key, bytes.NewReader(json))
}

func (m *MemoryNode) registerStreamReader(stream string, item int64) (func(), error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.RequestedItems = append(m.RequestedItems, fmt.Sprintf("%s %d", stream, item))
	return func() {}, nil
}

// Register registers the workflows of a module.
func (m *MemoryNode) Register(workspace, module string, flows map[string]apitype.Definition) {
	m.T.Helper()
	manifest := core.ModuleManifest{Module: module}
	for name, f := range flows {
		w, err := definition.Registration(name, f)
		if err != nil {
			m.T.Fatal(err)
		}
		manifest.Workflows = append(manifest.Workflows, w)
	}
	m.Must(&deployments.RegisterManifests{Workspace: workspace, Modules: []core.ModuleManifest{manifest}})
}

// OpenSession opens a session in which the node can be assigned the given targets.
func (m *MemoryNode) OpenSession(id, node, name string, targets ...state.DeclaredTarget) {
	r := &sessions.OpenSession{Session: id, Project: "default", Workspace: "default", Node: node, NodeName: name, Boot: "1", Slots: 4, Targets: targets, Schema: m.Store.View().Schema()}
	w := m.Must(r).WorkspaceID
	m.Must(&membership.RecordMember{ID: node, Name: name})
	serves := map[state.Class]bool{}
	for _, t := range targets {
		serves[state.Class{Workspace: w, Module: t.Module, Target: t.Name, Type: t.Type}] = true
	}
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Soft.Sessions[id] = query.SoftSession{Serves: serves}
}

// DoRequest sends a request to the handler and returns the response.
func DoRequest(s *api.Server, method, path, body string, header ...string) *httptest.ResponseRecorder {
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
	checkDescribed(s.State.(*MemoryNode).T, r, body, w)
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
