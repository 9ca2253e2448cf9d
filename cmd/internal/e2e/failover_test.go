package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestLeaderDiesWhileChildRuns kills the leader while a child runs on a surviving node. The run
// completes, and each task runs once.
func TestLeaderDiesWhileChildRuns(t *testing.T) {
	t.Parallel()
	m := startMesh(t, 3)
	leader := m.leader()
	token, run, child, parent := "", "", effect{}, effect{}
	for i := 0; ; i++ { // retry until neither task runs on the leader
		if i == 50 {
			t.Fatal("the leader was assigned a task in every attempt")
		}
		token = "t" + strconv.Itoa(i)
		run = m.submit(m.others(leader)[i%2], "parent", token, token)
		parent, child = m.awaitStart(token), m.awaitStart(token+".1")
		if m.nodeOfEffect(child) != leader && m.nodeOfEffect(parent) != leader {
			break
		}
		m.openGate(token)
		m.value(leader, run)
	}
	leader.hardKill()
	start := time.Now()
	survivor := m.others(leader)[0]
	laterRun := m.submit(survivor, "single", "after", "")
	t.Logf("a submission was accepted %s after the leader died", time.Since(start).Round(time.Millisecond))
	m.openGate(token)
	want := fmt.Sprintf(`["%s","%s.1"]`, token, token)
	for _, n := range m.running() {
		if got := compact(m.value(n, run)); got != want {
			t.Errorf("%s: the run's value is %s, want %s", n.name, got, want)
		}
		if got := m.value(n, laterRun); got != `"after"` {
			t.Errorf("%s: the later run's value is %s", n.name, got)
		}
	}
	m.settle(waitTimeout)
	m.verify(true)
}

// TestFailoverTimes measures how long submissions are unavailable after the leader fails, and how
// long all nodes take to detect the failure. The bounds allow for a busy machine.
func TestFailoverTimes(t *testing.T) {
	slow(t)
	m := startMesh(t, 3)
	for _, tt := range []struct {
		name, target string
		trials       int
		bound        time.Duration // upper bound for the median
		inject       func(*node)
	}{
		{"F1 kill", "p50 0.7 s, p99 1.5 s", 7, 2 * time.Second, (*node).hardKill},
		{"F2 stop", "p50 0.8 s, p99 1.5 s", 5, 2 * time.Second, func(n *node) { n.signal(t, syscall.SIGSTOP) }},
		{"F3 terminate", "p99 0.1 s", 5, time.Second, func(n *node) { n.signal(t, syscall.SIGTERM) }},
	} {
		var gaps, detections []time.Duration
		for i := range tt.trials {
			m.settle(waitTimeout) // so that the last trial's runs are not lost with this leader
			leader := m.leader()
			survivors := m.others(leader)
			tt.inject(leader)
			start := time.Now()
			detected := make(chan time.Duration)
			go func() { detected <- m.awaitFailureDetected(start, leader, survivors) }()
			gaps = append(gaps, m.timeToFirstAccept(start, survivors, fmt.Sprintf("%s%d", tt.name, i)))
			detections = append(detections, <-detected)
			switch {
			case tt.name == "F2 stop":
				leader.signal(t, syscall.SIGCONT)
			default:
				leader.wait(t, waitTimeout)
				leader.start()
			}
			m.ready()
		}
		t.Logf("%s: gap %s (target %s); detected by all %s (F5: p50 1.0 s, p99 1.6 s)", tt.name, formatPercentiles(gaps), tt.target, formatPercentiles(detections))
		if p50 := gaps[len(gaps)/2]; p50 > tt.bound {
			t.Errorf("%s: the median is %s, want at most %s", tt.name, p50, tt.bound)
		}
	}
	m.settle(waitTimeout)
	m.verify(true)
}

// formatPercentiles sorts d and describes its distribution.
func formatPercentiles(d []time.Duration) string {
	slices.Sort(d)
	ms := func(i int) time.Duration { return d[i].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %s, p90 %s, worst of %d %s", ms(len(d)/2), ms(len(d)*9/10), len(d), ms(len(d)-1))
}

// awaitFailureDetected waits until all observers have detected that the failed node is unhealthy.
func (m *mesh) awaitFailureDetected(start time.Time, failed *node, observers []*node) time.Duration {
	poll(waitTimeout, func() string {
		for _, n := range observers {
			ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
			doc, err := n.client.Nodes(ctx)
			cancel()
			if err != nil {
				return err.Error()
			}
			for _, o := range doc.Value.Nodes {
				if o.ID == failed.id && o.State == "alive" {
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
func (m *mesh) timeToFirstAccept(start time.Time, survivors []*node, trial string) time.Duration {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	accepted := make(chan time.Duration, 1)
	var wg sync.WaitGroup
	for i, n := range survivors {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				// A few pending requests per node are enough: each gets a response as soon as there
				// is a leader.
				requestCtx, cancelRequest := context.WithTimeout(ctx, 5*time.Second)
				_, err := m.trySubmit(requestCtx, n, "single", fmt.Sprintf("%s.%d.%d", trial, i, k), "")
				cancelRequest()
				if err == nil {
					select {
					case accepted <- time.Since(start):
					default:
					}
					return
				}
				if client.IsCode(err, client.CodeBadRequest) {
					m.t.Errorf("refused: %v", err)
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
		m.t.Fatal("no submission was accepted")
		return 0
	}
}
