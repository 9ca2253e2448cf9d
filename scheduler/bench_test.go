package scheduler_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// BenchmarkCall measures a child call and its result, decided and applied on one replica, in
// batches of 20.
func BenchmarkCall(b *testing.B) {
	r := rig.New(&testing.T{})
	root := r.StartRoot()
	r.Occupy("S1", -1_000_000, 1)
	const batch = 20
	b.ReportAllocs()
	b.ResetTimer()
	bytes := 0
	for n := int64(1); n <= int64(b.N); n += batch {
		var calls, results []core.Request
		for i := range int64(batch) {
			c := rig.Call("S1", root, n+i)
			c.Arguments = []state.Value{{Data: []byte(`"Joe"`)}}
			calls = append(calls, c)
		}
		for _, reply := range r.Step(calls...) {
			results = append(results, rig.ReportValue("S1", reply.Response.IDs().ExecutionID, `"Hello, Joe!"`))
		}
		bytes += r.EntrySize
		r.Step(results...)
		bytes += r.EntrySize
	}
	b.ReportMetric(float64(bytes)/float64(b.N), "entry-B/op")
}

// BenchmarkPlaceBehindBacklog measures a batch that places one of 10,000 queued executions.
func BenchmarkPlaceBehindBacklog(b *testing.B) {
	r := rig.New(&testing.T{})
	root := r.StartRoot()
	savedSoft := r.Soft
	r.Soft = query.Soft{}
	r.CreateDescendants(root, 10_000, false)
	r.Soft = savedSoft
	r.Soft.Working = func() []state.ExecutionID { return nil }
	r.Occupy("S1", 7, 1)
	b.ResetTimer()
	for range b.N {
		scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft})
	}
}

// BenchmarkBehindFullLimit measures a run that is submitted, placed and finished while 100,000
// calls wait behind a full limit.
func BenchmarkBehindFullLimit(b *testing.B) {
	for name, limits := range map[string][]state.DeclaredLimit{
		"no backlog":     nil,
		"per target":     {{Name: "db", Max: 1}},
		"per customer":   {{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}},
		"all customers":  {{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}},
		"many customers": {{Name: "db", Max: 1}, {Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}},
	} {
		b.Run(name, func(b *testing.B) {
			r := rig.New(&testing.T{})
			root := r.StartWithLimits(9, limits...)
			if name == "all customers" {
				r.OK(&settings.SetLimit{Workspace: r.Execution(root).Workspace, Name: "customer:{id}"})
			}
			for n := int64(0); n < 100_000 && limits != nil; n += 250 {
				var calls []core.Request
				for i := range int64(250) {
					c := rig.Call("S1", root, n+i+1)
					if c.Arguments = rig.IntArgs(7); name == "many customers" || name == "all customers" {
						c.Arguments = rig.IntArgs(int(n + i))
					}
					calls = append(calls, c)
				}
				r.Step(calls...)
			}
			for r.Step(); r.Last.More; r.Step() {
				continue // until they are queued behind the limit
			}
			w := r.Execution(root).Workspace
			for b.Loop() {
				id := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
				r.OK(rig.ReportValue("S1", id, "1"))
			}
		})
	}
}

// BenchmarkAlertsWithBacklog measures the evaluation of an alert for late runs while 10,000 runs
// of a workflow without a deadline are open.
func BenchmarkAlertsWithBacklog(b *testing.B) {
	r, w := rig.NewAlertRig(&testing.T{}, alerts.PutAlert{On: []string{alerts.AlertNotStarted, alerts.AlertNotFinished}})
	for range 50 {
		var runs []core.Request
		for range 200 {
			runs = append(runs, rig.SubmitRun(w, r.Now))
		}
		r.Step(runs...)
	}
	r.Now += rig.Hour
	b.ResetTimer()
	for range b.N {
		scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: r.IDs, Requests: []core.Request{&alerts.EvaluateAlerts{}}})
	}
}
