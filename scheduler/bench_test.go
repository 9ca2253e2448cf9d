package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// BenchmarkCall measures a child call and its result, decided and applied on one replica, in
// batches of 20.
func BenchmarkCall(b *testing.B) {
	r := newRig(&testing.T{})
	root := r.startRoot()
	r.occupy("S1", -1_000_000, 1)
	const batch = 20
	b.ReportAllocs()
	b.ResetTimer()
	bytes := 0
	for n := int64(1); n <= int64(b.N); n += batch {
		var calls, results []Request
		for i := range int64(batch) {
			c := call("S1", root, n+i)
			c.Arguments = []state.Value{{Data: []byte(`"Joe"`)}}
			calls = append(calls, c)
		}
		for _, reply := range r.step(calls...) {
			results = append(results, reportValue("S1", reply.Response.ExecutionID, `"Hello, Joe!"`))
		}
		bytes += r.entrySize
		r.step(results...)
		bytes += r.entrySize
	}
	b.ReportMetric(float64(bytes)/float64(b.N), "entry-B/op")
}

// BenchmarkPlaceBehindBacklog measures a batch that places one of 10,000 queued executions.
func BenchmarkPlaceBehindBacklog(b *testing.B) {
	r := newRig(&testing.T{})
	root := r.startRoot()
	savedSoft := r.soft
	r.soft = Soft{}
	r.createDescendants(root, 10_000, false)
	r.soft = savedSoft
	r.soft.Working = func() []state.ExecutionID { return nil }
	r.occupy("S1", 7, 1)
	b.ResetTimer()
	for range b.N {
		Step(r.store.Scratch(), Input{Now: r.now, Random: r.ids, Soft: r.soft})
	}
}

// BenchmarkPlaceAmongRuns measures a batch that records a result and places the next of 100,000
// queued calls, which belong to one run or to many.
func BenchmarkPlaceAmongRuns(b *testing.B) {
	for _, runs := range []int{1, 10, 1000} {
		b.Run(fmt.Sprint(runs, " runs"), func(b *testing.B) {
			r := newRig(&testing.T{})
			w := r.workspace()
			r.session("S1", 8)
			var roots []string
			for range runs {
				r.now++
				roots = append(roots, r.ok(submitRun(w, r.now)).ExecutionID)
			}
			r.occupy("S1", 8, 0)
			for _, root := range roots {
				var calls []Request
				for n := range 100_000 / runs {
					calls = append(calls, call("S1", root, int64(n+1)))
				}
				for chunk := range slices.Chunk(calls, 250) {
					r.now++
					r.step(chunk...)
				}
			}
			r.occupy("S1", 0, 0)
			r.step()
			var working []state.ExecutionID
			r.soft.Working = func() []state.ExecutionID { return working }
			r.occupy("S1", 7, 0)
			for b.Loop() {
				for _, event := range r.last.Events {
					if event.Kind == EventAssigned {
						working = append(working, event.Execution)
					}
				}
				ended := working[0]
				working = working[1:]
				r.now++
				r.step(reportValue("S1", ended.String(), "1"))
			}
		})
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
			r := newRig(&testing.T{})
			root := r.startWithLimits(9, limits...)
			if name == "all customers" {
				r.ok(&SetLimit{Workspace: r.execution(root).Workspace, Name: "customer:{id}"})
			}
			for n := int64(0); n < 100_000 && limits != nil; n += 250 {
				var calls []Request
				for i := range int64(250) {
					c := call("S1", root, n+i+1)
					if c.Arguments = intArgs(7); name == "many customers" || name == "all customers" {
						c.Arguments = intArgs(int(n + i))
					}
					calls = append(calls, c)
				}
				r.step(calls...)
			}
			for r.step(); r.last.More; r.step() {
				continue // until they are queued behind the limit
			}
			w := r.execution(root).Workspace
			for b.Loop() {
				id := r.ok(submitRun(w, r.now)).ExecutionID
				r.ok(reportValue("S1", id, "1"))
			}
		})
	}
}

// BenchmarkAlertsWithBacklog measures the evaluation of an alert for late runs while 10,000 runs
// of a workflow without a deadline are open.
func BenchmarkAlertsWithBacklog(b *testing.B) {
	r, w := newAlertRig(&testing.T{}, PutAlert{On: []string{AlertNotStarted, AlertNotFinished}})
	for range 50 {
		var runs []Request
		for range 200 {
			runs = append(runs, submitRun(w, r.now))
		}
		r.step(runs...)
	}
	r.now += hour
	b.ResetTimer()
	for range b.N {
		Step(r.store.Scratch(), Input{Now: r.now, Random: r.ids, Requests: []Request{&EvaluateAlerts{}}})
	}
}
