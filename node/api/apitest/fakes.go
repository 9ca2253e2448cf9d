package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// fakeBlobs is an in-memory blob store.
type fakeBlobs struct {
	mu      sync.Mutex // guards the rest
	Content map[string][]byte
}

func (b *fakeBlobs) Open(_ context.Context, key string) (io.ReadCloser, int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, ok := b.Content[key]
	if !ok {
		return nil, 0, fmt.Errorf("%w: %s", blob.ErrNotFound, key)
	}
	return io.NopCloser(bytes.NewReader(data)), int64(len(data)), nil
}

func (b *fakeBlobs) Has(_ context.Context, key string) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Content[key] != nil, nil
}

func (b *fakeBlobs) Hold(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if has, _ := b.Has(ctx, key); !has {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, key)
		}
	}
	return nil
}

func (b *fakeBlobs) PutKey(_ context.Context, key string, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if blob.KeyOf(data) != key {
		return fmt.Errorf("%w: %s", blob.ErrHashMismatch, key)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Content[key] = data
	return nil
}

func (b *fakeBlobs) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return "", 0, err
	}
	return blob.KeyOf(data), int64(len(data)), b.PutKey(ctx, blob.KeyOf(data), bytes.NewReader(data))
}

// fakeModules finds one workflow in each deployed module.
type fakeModules struct {
	Absent      map[string]apitype.MissingWorkflow // by module
	ForwardTo   string                             // the node that the next trial import is forwarded to
	staleReason string                             // the reason why outdated code is running
}

func (m *fakeModules) PlanCode(
	*state.View, string, string, []byte, []string,
) ([]core.ModuleManifest, apitype.CodePlan, error) {
	none := apitype.FunctionChanges{Added: []string{}, Removed: []string{}, Changed: []string{}}
	plan := apitype.CodePlan{Workflows: none, Tasks: none, Recomputed: []string{}}
	return []core.ModuleManifest{{Module: "planned"}}, plan, nil
}

func (m *fakeModules) CompareCode(_, _, _ string) []state.FunctionChange { return nil }

func (m *fakeModules) CodeDigests(context.Context, string, apitype.DeploymentCode) (state.CodeDigests, error) {
	return state.CodeDigests{}, nil
}

// TryCode finds one workflow per module, regardless of the bundle. The module "broken" fails to
// import.
func (m *fakeModules) TryCode(_ context.Context, _ *state.Workspace, c apitype.DeploymentCode) (modules []core.ModuleManifest, size int64, release func(), err error) {
	if other := m.ForwardTo; other != "" {
		m.ForwardTo = ""
		return nil, 0, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: "the workspace is no longer served on this node", ForwardTo: other}
	}
	for _, name := range c.Imports {
		if name == "broken" {
			return nil, 0, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: "it is broken"}
		}
		modules = append(modules, core.ModuleManifest{Module: name, Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte("{}")}}})
	}
	return modules, 7, func() {}, nil
}

func (m *fakeModules) ImportWarnings(_, _ string) []string { return nil }

func (m *fakeModules) CompareKeys(*state.View, string, string, string) (map[string]string, []string) {
	return nil, nil
}

func (m *fakeModules) CodeHosts(*state.Workspace, string) []apitype.DeploymentHost {
	return []apitype.DeploymentHost{{ID: "n1", Name: "alpha", Python: "3.12", Slots: 4}, {ID: "n2", Name: "beta", Python: "3.12", ImportError: "no numpy"}}
}

func (m *fakeModules) FunctionTypes(*state.View, string, string, string) *apitype.FunctionTypes {
	return nil
}

func (m *fakeModules) AwaitEnv(context.Context, string) []string { return nil }

func (m *fakeModules) ReloadIfChanged(context.Context, *state.View, string, string) (bool, string) {
	return false, m.staleReason
}

func (m *fakeModules) AwaitReload(context.Context, *state.View, string, string) (string, bool) {
	return m.staleReason, false
}

func (m *fakeModules) Missing(_ *state.View, flow state.Class) apitype.MissingWorkflow {
	return m.Absent[flow.Module]
}

// fakeEntries holds log lines, or metric points and definitions.
type fakeEntries struct {
	mu        sync.Mutex // guards the fields below
	PageSize  int        // entries per page
	List      []journal.Entry
	LastQuery journal.Query // the last query
	Slow      bool          // whether queries time out
	signals   []chan struct{}
}

// Query returns pages whose cursor is the number of entries read.
func (f *fakeEntries) Query(_ context.Context, q journal.Query) (page journal.Page, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.LastQuery = q
	if f.Slow {
		return page, context.DeadlineExceeded
	}
	from := 0
	if q.After != "" {
		if _, err := fmt.Sscan(string(q.After), &from); err != nil {
			return page, journal.ErrBadCursor
		}
	}
	for i, e := range f.List {
		if i < from || e.RunID != q.RunID || len(q.Workspaces) > 0 && !slices.Contains(q.Workspaces, e.WorkspaceID) ||
			q.ExecutionID != "" && !strings.HasPrefix(e.ExecutionID+":", q.ExecutionID+":") {
			continue
		}
		if isDefinition := e.Metric != nil && len(e.Metric.Definition) > 0; isDefinition != (q.Kind == journal.Definitions) {
			continue
		}
		if q.Kind != "" && q.Last > 0 {
			page.Entries = append(page.Entries, e)
			continue
		}
		if len(page.Entries) == f.PageSize {
			page.More = true
			break
		}
		page.Entries, page.Cursor = append(page.Entries, e), journal.Cursor(fmt.Sprint(i+1))
	}
	return page, nil
}

func (f *fakeEntries) Candidates(_ context.Context, q journal.Query) ([]string, int, error) {
	return q.Runs, 0, nil
}

func (f *fakeEntries) RunReader(context.Context, string) journal.QueryFunc { return f.Query }

func (f *fakeEntries) Definitions(context.Context, string) (out []journal.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.List {
		if len(e.Metric.Definition) > 0 {
			out = append(out, e)
		}
	}
	return out
}

func (f *fakeEntries) Append(_ string, entries []journal.Entry) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.List = append(f.List, entries...)
	for _, ch := range f.signals {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
	return nil
}

func (f *fakeEntries) Signal(string) (<-chan struct{}, func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ch := make(chan struct{}, 1)
	f.signals = append(f.signals, ch)
	return ch, func() {}
}

// AddLine appends a log line for the run R.
func (f *fakeEntries) AddLine(text string) {
	_ = f.Append("", []journal.Entry{{RunID: "R", ExecutionID: "R:1:1", Timestamp: int64(len(f.List)), Level: 1, Template: &text}})
}

// fakeNodes is a mesh in which only the leader responds.
type fakeNodes struct {
	t              testing.TB
	Doc            apitype.Nodes
	diagnostics    []apitype.NodeDiagnostics
	NotReadyReason string
	Audit          *audit.Log
	Leader         *api.Server  // nil if it cannot be reached
	OldLeader      http.Handler // if set, it responds in place of leader
	ForwardedTo    string       // the node that a request was forwarded to
}

func (n *fakeNodes) List(context.Context) apitype.Nodes {
	doc := n.Doc
	doc.Nodes = slices.Clone(doc.Nodes)
	return doc
}

func (n *fakeNodes) FaultTolerance(context.Context) apitype.Standing {
	return apitype.Standing{Survives: n.Doc.Survives, Text: n.Doc.Standing}
}

func (n *fakeNodes) Ready(context.Context) (bool, string) {
	return n.NotReadyReason == "", n.NotReadyReason
}

func (n *fakeNodes) Diagnostics(context.Context) []apitype.NodeDiagnostics {
	return slices.Clone(n.diagnostics)
}

func (n *fakeNodes) Support(context.Context) []apitype.NodeSupport { return nil }

func (n *fakeNodes) AuditCount(_ context.Context, q audit.Query) (int, bool) {
	count, err := n.Audit.Count(q)
	return count, err == nil
}

func (n *fakeNodes) AuditLog(_ context.Context, q audit.Query) ([]audit.Entry, []string) {
	entries, err := n.Audit.Read(q)
	if err != nil {
		n.t.Error(err)
	}
	return entries, nil
}

func (n *fakeNodes) Forward(w http.ResponseWriter, r *http.Request, node string) error {
	n.ForwardedTo = node
	if n.OldLeader != nil {
		return base.ProxyTo("leader", leaderTransport{n.OldLeader}, w, r)
	}
	if n.Leader == nil {
		return errors.New("the leader is unreachable")
	}
	return base.ProxyTo("leader", leaderTransport{n.Leader.Handler()}, w, r)
}

// fakeArchive lists the given runs, but cannot read their contents.
type fakeArchive struct {
	*archive.Reader
	Runs  []archive.Run
	Scans atomic.Int32 // number of calls to Directory
}

func (a *fakeArchive) List(_ context.Context, _ *state.View, q archive.Query) (out []archive.Run, err error) {
	for _, p := range a.Runs {
		if (q.Before == 0 || p.CreatedAt < q.Before || p.CreatedAt == q.Before && p.Run < q.BeforeID) && p.CreatedAt >= q.Since &&
			(q.Target == "" || p.Target == q.Target && (q.Module == "" || p.Module == q.Module)) && (len(q.Outcomes) == 0 || slices.Contains(q.Outcomes, p.Outcome)) {
			out = append(out, p)
		}
	}
	return out[:min(len(out), q.Limit)], nil
}

func (a *fakeArchive) Each(_ context.Context, _ *state.View, q archive.Query) iter.Seq2[*archive.Run, error] {
	return func(yield func(*archive.Run, error) bool) {
		for i := range a.Runs {
			if a.Runs[i].CreatedAt >= q.Since && !yield(&a.Runs[i], nil) {
				return
			}
		}
	}
}

func (a *fakeArchive) Directory(_ context.Context, pack *state.Pack) ([]archive.Run, error) {
	if a.Scans.Add(1); pack.BlobKey == "damaged" {
		return nil, errors.New("the file is damaged")
	}
	return a.Runs, nil
}

func (a *fakeArchive) Find(_ context.Context, _ *state.Pack, id string) (archive.Run, error) {
	return a.Runs[slices.IndexFunc(a.Runs, func(r archive.Run) bool { return r.Run == id })], nil
}
