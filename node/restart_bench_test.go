package node

import (
	"context"
	crand "crypto/rand"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// BenchmarkRestart measures how long a node takes to serve again after 100,000 runs, which are all
// still in memory: after its process was killed, and after a clean stop.
//
//	go test ./node -run xxx -bench Restart -benchtime 1x
func BenchmarkRestart(b *testing.B) {
	dir := filepath.Join(testkit.MemoryDir(b), "n")
	generate(b, dir, 100_000)
	for _, scenario := range []string{"killed", "stopped"} { // the first scenario ends with a clean stop
		b.Run(scenario, func(b *testing.B) {
			for range b.N {
				cpuBefore := cpuTime(b)
				b.ReportMetric(restart(b, dir), "s/start")
				b.ReportMetric(cpuTime(b)-cpuBefore, "cpu-s/start")
			}
		})
	}
}

// cpuTime returns the CPU time that this process has used. On a busy machine it is more meaningful
// than elapsed time.
func cpuTime(b *testing.B) float64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}

// restart starts a node, waits until it is ready and stops it.
func restart(b *testing.B, dir string) (seconds float64) {
	cfg := config.Default()
	cfg.Name, cfg.DataDir, cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort, cfg.ArchiveAfter = "n", dir, 0, 0, 0, 24*time.Hour
	start := time.Now()
	n, err := New(cfg, hclog.NewNullLogger())
	if err == nil {
		err = n.Start(b.Context())
	}
	if err != nil {
		b.Fatal(err)
	}
	for clock.Sleep(b.Context(), time.Millisecond) {
		if ready, _ := n.overview.Ready(b.Context()); ready {
			break
		}
	}
	seconds = time.Since(start).Seconds()
	if err := n.Stop(context.Background()); err != nil {
		b.Fatal(err)
	}
	return seconds
}

// generate writes the log of a single node that has finished the given number of runs, in batches,
// as its leader would.
func generate(b *testing.B, path string, runs int) {
	b.Helper()
	dir, err := consensus.OpenDir(path)
	if err != nil {
		b.Fatal(err)
	}
	defer dir.Close()
	ln, err := transport.TCP().Listen("127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	store, mux := state.New(), transport.NewMux(ln, testkit.Credentials(b, dir.Identity().NodeID), hclog.NewNullLogger())
	defer mux.Stop()
	host, err := consensus.Open(consensus.Config{
		Dir: dir, Machine: consensus.StoreMachine(store), Mux: mux, Network: transport.TCP(), Logger: hclog.NewNullLogger(),
		Lookup: func(string) (string, bool) { return "", false }, Members: func() []consensus.MemberInfo { return nil },
		Removed: func(string) bool { return false }, Leaving: func(string) bool { return false },
		SameNode: func(string, string) bool { return false }, ReplaceID: func(string, string) {},
		Voters: func() int { return 1 }, Fatal: func(err error) { b.Error(err) },
	})
	if err != nil {
		b.Fatal(err)
	}
	defer host.Stop()
	if err = host.Start(); err == nil {
		err = host.Bootstrap()
	}
	if err != nil {
		b.Fatal(err)
	}
	for host.Barrier(b.Context()) != nil {
		time.Sleep(time.Millisecond)
	}
	w := &writer{B: b, host: host, store: store, ids: rand.New(rand.NewPCG(1, 1)), now: time.Now().UnixMilli()}
	start := time.Now()
	w.write(runs)
	b.Logf("%d runs written in %s", runs, time.Since(start).Round(time.Second))
	crashCopy := path + ".killed" // the directory as a kill would leave it now
	if err := os.CopyFS(crashCopy, os.DirFS(path)); err != nil {
		b.Fatal(err)
	}
	host.Stop()
	if err := errors.Join(os.RemoveAll(path), os.Rename(crashCopy, path)); err != nil {
		b.Fatal(err)
	}
}

// writer decides and commits batches as a leader does.
type writer struct {
	*testing.B
	host  *consensus.Host
	store *state.Store
	ids   *rand.Rand
	now   int64
	soft  query.Soft
}

func (w *writer) step(requests ...core.Request) (out []core.Reply) {
	for len(requests) > 0 {
		w.now++
		scratch := w.store.Scratch()
		replies := scheduler.Step(scratch, core.Input{Now: w.now, Random: w.ids, Soft: w.soft, Requests: requests}).Replies
		data, err := scratch.Entry(w.now).Encode()
		if err == nil {
			err = w.host.Propose(w.Context(), data)
		}
		if err != nil {
			w.Fatal(err)
		}
		for _, r := range replies {
			if r.Err != nil {
				w.Fatal(r.Err)
			}
		}
		out, requests = append(out, replies...), requests[len(replies):]
	}
	return out
}

func (w *writer) write(runs int) {
	const batch = 20
	opened := w.step(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true},
		&sessions.OpenSession{Session: "S1", Project: "default", Workspace: "default", Node: "node", NodeName: "n", Boot: "1", Slots: batch})
	workspace := opened[0].Response.IDs().WorkspaceID
	w.soft = query.Soft{Sessions: map[string]query.SoftSession{"S1": {Serves: map[state.Class]bool{
		{Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow}: true}}}}
	value := state.Value{Data: []byte(`"Hello, Joe!"`)}
	for i := 0; i < runs; i += batch {
		var submits, results []core.Request
		for range batch {
			submits = append(submits, &core.SubmitRun{RequestID: ulid.MustNew(uint64(w.now), crand.Reader).String(), Workspace: workspace, Module: "m", Target: "flow", Arguments: []state.Value{value}})
		}
		for _, r := range w.step(submits...) {
			results = append(
				results,
				&executions.ReportResult{
					Session:   "S1",
					Execution: r.Response.IDs().ExecutionID,
					Result:    state.Result{Type: state.ResultValue, Value: &value},
				},
			)
		}
		w.step(results...)
	}
}
