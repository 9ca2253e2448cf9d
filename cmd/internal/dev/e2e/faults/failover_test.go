//go:build e2e

package faults

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestLeaderDiesWhileChildRuns kills the leader while a child runs on a surviving node. The run
// completes, and each task runs once.
func TestLeaderDiesWhileChildRuns(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	token, run, child, parent := "", "", e2e.Effect{}, e2e.Effect{}
	for i := 0; ; i++ { // retry until neither task runs on the leader
		if i == 50 {
			t.Fatal("the leader was assigned a task in every attempt")
		}
		token = "t" + strconv.Itoa(i)
		run = m.Submit(m.Others(leader)[i%2], "parent", token, token)
		parent, child = m.AwaitStart(token), m.AwaitStart(token+".1")
		if m.NodeOfEffect(child) != leader && m.NodeOfEffect(parent) != leader {
			break
		}
		m.OpenGate(token)
		m.Value(leader, run)
	}
	leader.HardKill()
	start := time.Now()
	survivor := m.Others(leader)[0]
	laterRun := m.Submit(survivor, "single", "after", "")
	t.Logf("a submission was accepted %s after the leader died", time.Since(start).Round(time.Millisecond))
	m.OpenGate(token)
	want := fmt.Sprintf(`["%s","%s.1"]`, token, token)
	for _, n := range m.Running() {
		if got := e2e.Compact(m.Value(n, run)); got != want {
			t.Errorf("%s: the run's value is %s, want %s", n.Name, got, want)
		}
		if got := m.Value(n, laterRun); got != `"after"` {
			t.Errorf("%s: the later run's value is %s", n.Name, got)
		}
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// TestFailoverTimes measures how long submissions are unavailable after the leader fails, and how
// long all nodes take to detect the failure. The bounds allow for a busy machine.
func TestFailoverTimes(t *testing.T) {
	m := e2e.StartMesh(t, 3)
	for _, tt := range []struct {
		name, target string
		trials       int
		bound        time.Duration // upper bound for the median
		inject       func(*e2e.Node)
	}{
		{"F1 kill", "p50 0.7 s, p99 1.5 s", 7, 2 * time.Second, (*e2e.Node).HardKill},
		{"F2 stop", "p50 0.8 s, p99 1.5 s", 5, 2 * time.Second, func(n *e2e.Node) { n.Signal(t, syscall.SIGSTOP) }},
		{"F3 terminate", "p99 0.1 s", 5, time.Second, func(n *e2e.Node) { n.Signal(t, syscall.SIGTERM) }},
	} {
		var gaps, detections []time.Duration
		for i := range tt.trials {
			m.Settle(e2e.WaitTimeout) // so that the last trial's runs are not lost with this leader
			leader := m.Leader()
			survivors := m.Others(leader)
			tt.inject(leader)
			start := time.Now()
			detected := make(chan time.Duration)
			go func() { detected <- awaitFailureDetected(m, start, leader, survivors) }()
			gaps = append(gaps, timeToFirstAccept(m, start, survivors, fmt.Sprintf("%s%d", tt.name, i)))
			detections = append(detections, <-detected)
			switch {
			case tt.name == "F2 stop":
				leader.Signal(t, syscall.SIGCONT)
			default:
				leader.Wait(t, e2e.WaitTimeout)
				leader.Start()
			}
			m.Ready()
		}
		t.Logf("%s: gap %s (target %s); detected by all %s (F5: p50 1.0 s, p99 1.6 s)", tt.name, formatPercentiles(gaps), tt.target, formatPercentiles(detections))
		if p50 := gaps[len(gaps)/2]; p50 > tt.bound {
			t.Errorf("%s: the median is %s, want at most %s", tt.name, p50, tt.bound)
		}
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// formatPercentiles sorts d and describes its distribution.
func formatPercentiles(d []time.Duration) string {
	slices.Sort(d)
	ms := func(i int) time.Duration { return d[i].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %s, p90 %s, worst of %d %s", ms(len(d)/2), ms(len(d)*9/10), len(d), ms(len(d)-1))
}

// awaitFailureDetected waits until all observers have detected that the failed node is unhealthy.
func awaitFailureDetected(m *e2e.Mesh, start time.Time, failed *e2e.Node, observers []*e2e.Node) time.Duration {
	e2e.Poll(e2e.WaitTimeout, func() string {
		for _, n := range observers {
			ctx, cancel := context.WithTimeout(m.T.Context(), time.Second)
			doc, err := n.Client.Nodes(ctx)
			cancel()
			if err != nil {
				return err.Error()
			}
			for _, o := range doc.Value.Nodes {
				if o.ID == failed.ID && o.State == "alive" {
					return "the failure has not been detected yet"
				}
			}
		}
		return ""
	})
	return time.Since(start)
}

// timeToFirstAccept submits to all survivors every 3 ms, and returns the time until one of them
// accepts a submission.
func timeToFirstAccept(m *e2e.Mesh, start time.Time, survivors []*e2e.Node, trial string) time.Duration {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), e2e.WaitTimeout)
	defer cancel()
	accepted := make(chan time.Duration, 1)
	var wg sync.WaitGroup
	for i, n := range survivors {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				// A few pending requests per node are enough: each gets a response as soon as there
				// is a leader.
				requestCtx, cancelRequest := context.WithTimeout(ctx, 5*time.Second)
				_, err := m.TrySubmit(requestCtx, n, "single", fmt.Sprintf("%s.%d.%d", trial, i, k), "")
				cancelRequest()
				if err == nil {
					select {
					case accepted <- time.Since(start):
					default:
					}
					return
				}
				if client.IsCode(err, client.CodeBadRequest) {
					m.T.Errorf("refused: %v", err)
					return
				}
				select {
				case <-time.After(3 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
	select {
	case gap := <-accepted:
		wg.Wait()
		return gap
	case <-ctx.Done():
		m.T.Fatal("no submission was accepted")
		return 0
	}
}
