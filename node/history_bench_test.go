package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// BenchmarkMillionRuns starts a node whose history has a million finished two-step runs, and
// measures the resulting resource usage and latency.
//
//	go test ./node -run xxx -bench MillionRuns -benchtime 1x
func BenchmarkMillionRuns(b *testing.B) {
	const runs = 1_000_000
	dir := filepath.Join(b.TempDir(), "n")
	workspace := seedRuns(b, dir, runs, 0)
	b.ResetTimer()
	for range b.N {
		cfg := config.Default()
		cfg.Name, cfg.DataDir, cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort = "n", dir, 0, 0, 0
		start := time.Now()
		n, err := New(cfg, hclog.NewNullLogger())
		if err != nil {
			b.Fatal(err)
		}
		if err := n.Start(b.Context()); err != nil {
			b.Fatal(err)
		}
		for clock.Sleep(b.Context(), time.Millisecond) {
			if ready, _ := n.overview.Ready(b.Context()); ready {
				break
			}
		}
		b.ReportMetric(time.Since(start).Seconds(), "s/start")
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		b.ReportMetric(float64(m.HeapInuse)/(1<<20), "MiB-heap")
		size, err := n.store.Freeze().WriteTo(io.Discard)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(size)/(1<<20), "MiB-snapshot")
		base := "http://" + n.HTTPAddress()
		b.ReportMetric(responseMillis(b, base+"/api/runs?limit=50&workspaceId="+workspace), "ms/list")
		b.ReportMetric(responseMillis(b, base+"/topics/workspaces/"+workspace+"/runs/"+benchRun(0)), "ms/oldest")
		b.ReportMetric(responseMillis(b, base+"/topics/workspaces/"+workspace+"/runs/"+benchRun(runs-1)), "ms/newest")
		if err := n.Stop(context.Background()); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRunLists queries a node with 100,000 archived and 10,000 other runs for the lists that
// the web UI shows: first cold, and then warm.
//
//	go test ./node -run xxx -bench RunLists -benchtime 1x
func BenchmarkRunLists(b *testing.B) {
	dir := filepath.Join(b.TempDir(), "n")
	workspace := seedRuns(b, dir, 100_000, 10_000)
	cfg := config.Default()
	cfg.Name, cfg.DataDir, cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort = "n", dir, 0, 0, 0
	n, err := New(cfg, hclog.NewNullLogger())
	if err != nil {
		b.Fatal(err)
	}
	if err := n.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Stop(context.Background()) }()
	for clock.Sleep(b.Context(), time.Millisecond) {
		if ready, _ := n.overview.Ready(b.Context()); ready {
			break
		}
	}
	base := "http://" + n.HTTPAddress()
	runs := base + "/api/runs?workspaceId=" + workspace
	for _, list := range []struct{ name, url string }{
		{"newest", runs}, {"last-day", runs + "&hours=24"}, {"running", runs + "&status=running,waiting"}, {"workflow", runs + "&workflow=m/flow"},
		{"other-workflow", runs + "&workflow=never"}, {"cancelled-ever", runs + "&status=cancelled"},
		{"workflows", base + "/topics/workspaces/" + workspace + "/workflows"},
		{"overview", base + "/api/overview?workspaceId=" + workspace}, {"health", base + "/api/health"},
	} {
		first := responseMillis(b, list.url)
		best := first
		for range 10 {
			best = min(best, responseMillis(b, list.url))
		}
		b.Logf("%-15s %6.1f ms, then %5.1f ms", list.name, first, best)
	}
}

// responseMillis returns the latency of one GET request, in milliseconds.
func responseMillis(b *testing.B, url string) float64 {
	b.Helper()
	start := time.Now()
	res, err := http.Get(url)
	if err != nil {
		b.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	if err != nil || res.StatusCode != http.StatusOK {
		b.Fatalf("%s: %s %v %s", url, res.Status, err, body)
	}
	return float64(time.Since(start).Microseconds()) / 1000
}

func benchRun(i int) string { return fmt.Sprintf("R%07d", i) }

// seedRuns creates a data directory with the given numbers of archived runs, one second apart, and
// of live runs, which wait for a node.
func seedRuns(b *testing.B, dir string, runs, live int) (workspace string) {
	b.Helper()
	blobs := filepath.Join(filepath.Dir(dir), "packs")
	local, err := blob.Open(blobs, nil)
	if err != nil {
		b.Fatal(err)
	}
	store := state.New()
	workspace = "Wbench"
	commit(b, store, &state.Workspace{ID: workspace, Project: "default", Name: "default", CreatedAt: 1})
	start := time.Now().Add(-time.Duration(runs) * time.Second).UnixMilli()
	for from := 0; from < runs; from += archive.MaxFileRuns {
		w := archive.NewWriter(nil)
		var ids []string
		for i := from; i < min(from+archive.MaxFileRuns, runs); i++ {
			at := start + int64(i)*1000
			summary := archive.Summary{Run: benchRun(i), Module: "m", Target: "flow", CreatedAt: at, CompletedAt: at + 9, Outcome: "value", Steps: 2}
			if err := w.Add(b.Context(), summary, benchRows(b, workspace, benchRun(i), at)); err != nil {
				b.Fatal(err)
			}
			ids = append(ids, benchRun(i))
		}
		f, err := w.Store(b.Context(), local)
		if err != nil {
			b.Fatal(err)
		}
		commit(b, store, &state.Pack{ID: f.ID, Workspace: workspace, BlobKey: f.BlobKey, Size: f.Size, First: f.First, Last: f.Last,
			Targets: f.Targets, RefsKey: f.RefsKey, Runs: state.JoinIDs(ids...)})
	}
	for i := range live {
		for _, effect := range benchRows(b, workspace, benchRun(runs+i), time.Now().UnixMilli()-int64(live-i)) {
			view, err := state.NewView([]state.Effect{effect})
			if err != nil {
				b.Fatal(err)
			}
			for row := range view.RunRows(benchRun(runs + i)) {
				if e, ok := row.(*state.Execution); ok && e.Step == 1 {
					waiting := *e
					waiting.Result, waiting.CompletedAt, waiting.Session, waiting.Node = nil, 0, "", ""
					row = &waiting
				}
				commit(b, store, row)
			}
		}
	}
	if err := local.Close(); err != nil {
		b.Fatal(err)
	}
	if err := consensus.Seed(dir, store.Freeze(), hclog.NewNullLogger()); err != nil {
		b.Fatal(err)
	}
	if err := os.Rename(filepath.Join(blobs, "blobs"), filepath.Join(dir, "blobs")); err != nil {
		b.Fatal(err)
	}
	return workspace
}

// benchRows returns the rows of a run whose workflow called one task.
func benchRows(b *testing.B, workspace, run string, at int64) (rows []state.Effect) {
	b.Helper()
	value := &state.Value{Data: []byte(`"Hello, Joe!"`)}
	for _, r := range []state.Row{
		&state.Step{Run: run, Number: 1, Module: "m", Target: "flow", Type: state.TypeWorkflow, Arguments: []state.Value{{Data: []byte(`"Joe"`)}}, CreatedAt: at},
		&state.Step{Run: run, Number: 2, Module: "m", Target: "greet", Type: state.TypeTask, Parent: run + ":1:1", Request: 1, Arguments: []state.Value{{Data: []byte(`"Joe"`)}}, CreatedAt: at + 2},
		&state.Execution{Run: run, Step: 1, Attempt: 1, Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow, CreatedAt: at, Due: true, Session: "S",
			Node: "N", AssignedAt: at, CompletedAt: at + 9, Result: &state.Result{Type: state.ResultValue, Value: value}},
		&state.Execution{Run: run, Step: 2, Attempt: 1, Workspace: workspace, Module: "m", Target: "greet", Type: state.TypeTask, CreatedAt: at + 2, Due: true, Session: "S",
			Node: "N", AssignedAt: at + 2, CompletedAt: at + 7, Result: &state.Result{Type: state.ResultValue, Value: value}},
		&state.Dependency{Execution: run + ":1:1", On: run + ":2:1"},
		&state.Run{ID: run, Workspace: workspace, Module: "m", Target: "flow", CreatedAt: at, Steps: 2, RequestID: "01HF7YAT00000000000000000A"},
	} {
		effect, err := state.EncodeRow(r)
		if err != nil {
			b.Fatal(err)
		}
		rows = append(rows, effect)
	}
	return rows
}

// commit writes a row to the store.
func commit(b *testing.B, store *state.Store, row state.Row) {
	b.Helper()
	scratch := store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(row); return nil }); err != nil {
		b.Fatal(err)
	}
	data, err := scratch.Entry(store.View().Time() + 1).Encode()
	if err == nil {
		err = store.Apply(data)
	}
	if err != nil {
		b.Fatal(err)
	}
}
