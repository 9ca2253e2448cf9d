package logs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// logMesh holds the logs of a few nodes and injects faults between them.
type logMesh struct {
	t     *testing.T
	dir   string
	nodes map[string]*Journals

	mu          sync.Mutex // guards the rest
	dead        map[string]bool
	frozen      map[string]bool
	lostReplies map[string]int // number of responses to drop, by node
	oldNode     string         // the ID of a node that runs an older version
}

func startLogMesh(t *testing.T, n int) *logMesh {
	m := &logMesh{t: t, dir: t.TempDir(), nodes: map[string]*Journals{}, dead: map[string]bool{}, frozen: map[string]bool{}, lostReplies: map[string]int{}}
	for i := range n {
		id := fmt.Sprint("n", i)
		j, err := journal.Open(filepath.Join(m.dir, id), hclog.NewNullLogger(), journal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		l := New(Config{Node: id, Journal: j, QueryPath: "query", StorePath: "store", BatchDelay: LineBatchDelay, Post: m.post,
			Peers: func() []string { return m.peers(id) }, Logger: hclog.NewNullLogger()})
		m.nodes[id] = l
		l.Start()
		t.Cleanup(func() { m.unfreezeAll(); l.Stop(); j.Stop() })
	}
	return m
}

func (m *logMesh) set(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *logMesh) unfreezeAll() { m.set(func() { clear(m.frozen) }) }

// peers returns the other nodes that gossip has not marked dead. A frozen node is not marked yet.
func (m *logMesh) peers(self string) (ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.nodes {
		if id != self && !m.dead[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// post returns the response of node id to a request from another node.
func (m *logMesh) post(ctx context.Context, id, path string, body []byte) (io.ReadCloser, error) {
	m.mu.Lock()
	dead, frozen, old, l := m.dead[id], m.frozen[id], m.oldNode == id, m.nodes[id]
	m.mu.Unlock()
	if dead {
		return nil, errors.New("connection refused")
	}
	if frozen {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if path == "query" {
		var q journal.Query
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, err
		}
		if old {
			q.Steps, q.Backward = nil, false
			q.DigestOnly = false
			q.Runs = nil
		}
		page, err := l.QueryLocal(ctx, q)
		if err != nil {
			return nil, err
		}
		data, err := json.Marshal(page)
		return io.NopCloser(bytes.NewReader(data)), err
	}
	var b Batch
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, err
	}
	err := l.Store(ctx, b)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lostReplies[id] > 0 {
		m.lostReplies[id]--
		return nil, errors.New("connection reset")
	}
	return http.NoBody, err
}

// logLines logs lines on a node and waits until they are delivered.
func (m *logMesh) logLines(id string, from, to int) {
	m.t.Helper()
	for i := from; i < to; i++ {
		m.nodes[id].Add(textLine(fmt.Sprint("line ", i)))
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), 8*time.Second)
	defer cancel()
	if !m.nodes[id].Drain(ctx) {
		m.t.Fatal("the lines were not delivered")
	}
}

func (m *logMesh) read(id string) (texts []string) {
	m.t.Helper()
	q := journal.Query{RunID: "R1", Limit: 30}
	for {
		page, err := m.nodes[id].Query(m.t.Context(), q)
		if err != nil {
			m.t.Fatal(err)
		}
		for _, e := range page.Entries {
			texts = append(texts, *e.Template)
		}
		if len(page.Entries) == 0 {
			return texts
		}
		q.After = page.Cursor
	}
}

// localLines returns the lines in a node's own journal.
func (m *logMesh) localLines(id string) (texts []string) {
	m.t.Helper()
	page, err := m.nodes[id].Journal.Query(m.t.Context(), journal.Query{RunID: "R1"})
	if err != nil {
		m.t.Fatal(err)
	}
	for _, e := range page.Entries {
		texts = append(texts, *e.Template)
	}
	return texts
}

func numberedLines(from, to int) (want []string) {
	for i := from; i < to; i++ {
		want = append(want, fmt.Sprint("line ", i))
	}
	return want
}

// TestLinesOutliveTheirNode kills the node of an execution and then one replica. The lines are
// still read from the last replica, without duplicates.
func TestLinesOutliveTheirNode(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 3)
	m.logLines("n0", 0, 100)
	for id := range m.nodes {
		if diff := cmp.Diff(numberedLines(0, 100), m.read(id)); diff != "" {
			t.Errorf("%s: %s", id, diff)
		}
	}
	m.set(func() { m.dead["n0"] = true })
	for _, id := range []string{"n1", "n2"} {
		if diff := cmp.Diff(numberedLines(0, 100), m.read(id)); diff != "" {
			t.Errorf("%s after the writer died: %s", id, diff)
		}
	}
	m.set(func() { m.dead["n1"] = true })
	if diff := cmp.Diff(numberedLines(0, 100), m.read("n2")); diff != "" {
		t.Errorf("the last copy: %s", diff)
	}
}

// A replica that has already stored a batch receives it again.
func TestLostResponsesDoNotDuplicateLines(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 2)
	b := Batch{ID: "batch", Entries: nil}
	line, err := journal.Encode(textLine("once"))
	if err != nil {
		t.Fatal(err)
	}
	b.Entries = append(b.Entries, line.JSON)
	for range 3 {
		if err := m.nodes["n1"].Store(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if got := m.localLines("n1"); len(got) != 1 {
		t.Errorf("stored %q", got)
	}
	m.set(func() { m.lostReplies["n1"] = 2 })
	m.logLines("n0", 0, 50)
	if diff := cmp.Diff(append([]string{"once"}, numberedLines(0, 50)...), m.readWithOnceFirst("n0")); diff != "" {
		t.Error(diff)
	}
}

func (m *logMesh) readWithOnceFirst(id string) []string {
	got := m.read(id)
	index := slices.Index(got, "once")
	if index < 0 {
		return got
	}
	return append([]string{"once"}, slices.Delete(got, index, index+1)...)
}

// The next node in rank order takes over from a frozen replica, and queries do not repeatedly wait
// for the frozen replica.
func TestFrozenReplicaDoesNotBlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startLogMesh(t, 4)
		order := blob.Rank("R1", m.peers("n0"))
		m.set(func() { m.frozen[order[0]] = true })
		start := time.Now()
		m.logLines("n0", 0, 10)
		if elapsed := time.Since(start); elapsed > 3*hedgeAfter {
			t.Errorf("the first batch took %s", elapsed)
		}
		start = time.Now()
		m.logLines("n0", 10, 20)
		if elapsed := time.Since(start); elapsed > hedgeAfter {
			t.Errorf("the next batch took %s", elapsed)
		}
		for _, id := range order[1:] {
			if diff := cmp.Diff(numberedLines(0, 20), m.localLines(id)); diff != "" {
				t.Errorf("lines on %s: %s", id, diff)
			}
		}
		start = time.Now()
		if diff := cmp.Diff(numberedLines(0, 20), m.read("n0")); diff != "" {
			t.Error(diff)
		}
		if elapsed := time.Since(start); elapsed > queryTimeout {
			t.Errorf("reading took %s", elapsed)
		}
		if page, err := m.nodes["n0"].Query(t.Context(), journal.Query{RunID: "R1", Backward: true}); err != nil || len(page.Entries) != 20 || page.Unresponsive != 1 {
			t.Errorf("backward from the end: %d lines, %d unresponsive nodes, %v", len(page.Entries), page.Unresponsive, err)
		}
	})
}

// The other nodes store the lines that do not fit on the writer's own disk.
func TestFullDiskLosesNoLines(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 4)
	m.breakDisk("n0")
	m.logLines("n0", 0, 30)
	replicas := 0
	for _, id := range m.peers("n0") {
		if diff := cmp.Diff(numberedLines(0, 30), m.localLines(id)); diff == "" {
			replicas++
		}
	}
	if replicas != replicationFactor {
		t.Errorf("%d other nodes hold the lines", replicas)
	}
	if diff := cmp.Diff(numberedLines(0, 30), m.read("n0")); diff != "" {
		t.Error(diff)
	}
}

// breakDisk removes the directories in which segments are created.
func (m *logMesh) breakDisk(id string) {
	dirs, err := filepath.Glob(filepath.Join(m.dir, id, "??"))
	if err != nil || len(dirs) == 0 {
		m.t.Fatal(dirs, err)
	}
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			if err := os.Remove(dir); err != nil {
				m.t.Fatal(err)
			}
		}
	}
}

// Lines in damaged records of one journal are served from another journal.
func TestBitRotFallsBackToReplica(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 2)
	for i := range 10 { // one record each
		m.logLines("n0", i, i+1)
	}
	files, err := filepath.Glob(filepath.Join(m.dir, "n1", "??", "*.log"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	offset := strings.Index(string(b), "line 4")
	b[offset] ^= 1
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := m.localLines("n1"); slices.Contains(got, "line 4") || len(got) != 9 {
		t.Fatalf("the damaged journal returned %q", got)
	}
	if diff := cmp.Diff(numberedLines(0, 10), m.read("n1")); diff != "" {
		t.Error(diff)
	}
}

// A worker's lines are in all journals by the time they are acknowledged, and are not duplicated
// when resent through another node.
func TestWorkerLinesAreReplicated(t *testing.T) {
	t.Parallel()
	m := startLogMesh(t, 3)
	n := journal.NewNumbering()
	var entries []journal.Entry
	for i := range 20 {
		e := textLine(fmt.Sprint("line ", i))
		n.Stamp(&e)
		entries = append(entries, e)
	}
	for _, id := range []string{"n0", "n0", "n2"} {
		if err := m.nodes[id].Append("b1", entries); err != nil {
			t.Fatal(err)
		}
	}
	m.set(func() { m.dead["n0"] = true })
	for _, id := range []string{"n1", "n2"} {
		if diff := cmp.Diff(numberedLines(0, 20), m.read(id)); diff != "" {
			t.Errorf("%s: %s", id, diff)
		}
	}
}
