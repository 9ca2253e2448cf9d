package simulation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// submitMemoized calls work with memoization, so that every attempt reuses the same call.
func (p *simProcess) submitMemoized(arg string) (string, error) {
	return p.submitWith(withOptions(map[string]any{"memo": true}), "work", arg)
}

// suspendPrograms holds the programs that suspend.
var suspendPrograms = map[string]program{
	"work": work,
	// awaitWork waits for calls of work with the given durations: "TIMEOUT WORK..."
	"awaitWork": func(p *simProcess, arg string) (string, error) {
		fields := strings.Fields(arg)
		timeout, err := time.ParseDuration(fields[0])
		if err != nil {
			return "", err
		}
		var handles []string
		for _, duration := range fields[1:] {
			h, err := p.submitMemoized(duration)
			if err != nil {
				return "", err
			}
			handles = append(handles, h)
		}
		out, err := p.waitOrSuspend(timeout, handles...)
		switch {
		case err != nil:
			return "", err
		case out == nil:
			p.sleep(time.Second) // a reply may arrive just before the process is killed
			return "", errors.New("the process is still running")
		}
		return outcomeText(out)
	},
	// suspendTwice suspends itself twice.
	"suspendTwice": func(p *simProcess, arg string) (string, error) {
		if strings.HasSuffix(p.job.ExecutionID, ":3") {
			return arg, nil
		}
		d, err := time.ParseDuration(arg)
		if err != nil {
			return "", err
		}
		ch := make(chan error, 1)
		p.send(func() {
			p.host.Suspend(protocol.SuspendRequest{Delay: protocol.Millis(d.Milliseconds()), ExecuteAfter: 1}, func(err error) { ch <- err })
		})
		if err := receive(p, ch); err != nil {
			return "", err
		}
		p.sleep(time.Minute)
		return "", errors.New("the process is still running")
	},
	// twoWaits waits in two threads, one of them without a timeout.
	"twoWaits": func(p *simProcess, arg string) (string, error) {
		h, err := p.submitMemoized("500ms")
		if err != nil || strings.HasSuffix(p.job.ExecutionID, ":2") {
			return arg, err
		}
		reports := p.runner.node.c.processReports
		p.lastRequest += 2
		select1 := protocol.SelectRequest{Number: p.lastRequest - 1, Suspend: true, Handles: []protocol.Handle{{Type: "execution", ID: h}}}
		select2 := select1
		timeout := protocol.Millis(20)
		select2.Number, select2.Timeout = p.lastRequest, &timeout
		for _, req := range []protocol.SelectRequest{select1, select2} {
			p.send(func() {
				p.host.Select(req, func(o *protocol.Outcome, err error) { reports <- fmt.Sprint(o, err) })
			})
		}
		p.sleep(time.Minute)
		return "", errors.New("the process is still running")
	},
	// first waits for the second of two executions that were submitted elsewhere, and then for
	// either.
	"first": func(p *simProcess, arg string) (string, error) {
		handles := strings.Fields(arg)
		if _, err := p.waitAny(-1, handles[1]); err != nil {
			return "", err
		}
		out, err := p.waitAny(time.Second, handles...)
		if err != nil {
			return "", err
		}
		_, err = p.waitAny(-1, "Rnone:1:1", handles[0], handles[1])
		return fmt.Sprint(out.Winner, " ", err), nil
	},
	// timedWait returns how long a wait with the given timeout takes.
	"timedWait": func(p *simProcess, arg string) (string, error) {
		h, err := p.submit("work", "1h")
		if err != nil {
			return "", err
		}
		timeout, err := time.ParseDuration(arg)
		if err != nil {
			return "", err
		}
		start := time.Now()
		if out, err := p.waitAny(timeout, h); out != nil || err != nil {
			return "", fmt.Errorf("%v %w", out, err)
		}
		return time.Since(start).Round(time.Second / 2).String(), nil
	},
}

// attempts returns the number of attempts of a root.
func (c *simCluster) attempts(id state.ExecutionID) (n int) {
	for range c.waitLeader().store.View().Attempts(id.StepID()) {
		n++
	}
	return n
}

// A wait that times out suspends the execution, which resumes when one of the handles is final.
func TestSimSuspendingWaits(t *testing.T) {
	inCluster(t, 1, 2, suspendPrograms, func(t *testing.T, c *simCluster) {
		for arg, want := range map[string]struct {
			value    string
			attempts int
		}{
			"0s 300ms":           {"300ms", 2},
			"0s 1s":              {"1s", 2},
			"50ms 300ms":         {"300ms", 2},
			"10s 300ms":          {"300ms", 1},
			"10s 300ms 400ms":    {"300ms", 1},
			"20ms 500ms 100ms":   {"", 2},
			"30ms 30ms":          {"", 0},
			"1ms 0s":             {"", 0},
			"0s 1ms 1ms":         {"", 0},
			"100ms 99ms 5s 98ms": {"", 0},
		} {
			time.Sleep(5 * time.Second) // an earlier case's call would take the slot of a premature attempt
			id := c.trigger("awaitWork", arg)
			if r := c.await(id, time.Minute); r == nil || r.Type != state.ResultValue || want.value != "" && string(r.Value.Data) != fmt.Sprintf("%q", want.value) {
				t.Errorf("%s returned %+v", arg, r)
			}
			if n := c.attempts(id); want.attempts > 0 && n != want.attempts {
				t.Errorf("%s took %d attempts, want %d", arg, n, want.attempts)
			}
		}
	})
}

// All waits of a suspended execution get an empty reply before its process exits.
func TestSimSuspensionRepliesToAllWaits(t *testing.T) {
	inCluster(t, 1, 1, suspendPrograms, func(t *testing.T, c *simCluster) {
		c.processReports = make(chan string, 4)
		c.awaitValue(c.trigger("twoWaits", "x"), time.Minute, `"x"`)
		for range 2 {
			select {
			case got := <-c.processReports:
				if got != "<nil> <nil>" {
					t.Errorf("a wait returned %s", got)
				}
			default:
				t.Error("a wait got no reply")
			}
		}
	})
}

// One slot is enough for any number of waiters, because suspended executions hold no process.
func TestSimSuspendedExecutionsHoldNoProcess(t *testing.T) {
	inCluster(t, 1, 1, suspendPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for n := range 60 {
			ids = append(ids, c.trigger("awaitWork", fmt.Sprintf("0s %dms", 100+n)))
		}
		for _, id := range ids {
			if r := c.await(id, time.Minute); r.Type != state.ResultValue {
				t.Errorf("%s ended as %+v", id, r)
			}
		}
		c.forEachStartTime(func(alive map[string]effect) {
			if len(alive) > 3 {
				t.Errorf("%d concurrent processes", len(alive))
			}
		})
	})
}

// The next attempt starts once the previous attempt's process has exited and the delay has passed,
// regardless of leader changes.
func TestSimSuspensionAcrossLeaderChanges(t *testing.T) {
	inCluster(t, 3, 2, suspendPrograms, func(t *testing.T, c *simCluster) {
		start := c.clock()
		id := c.trigger("suspendTwice", "2s")
		waiter := c.trigger("awaitWork", "1s 8s")
		time.Sleep(900 * time.Millisecond)
		c.waitLeader().freeze()
		for range 2 {
			time.Sleep(1500 * time.Millisecond)
			c.eventually("a leader", 10*time.Second, func() bool { return c.leader() != nil })
		}
		for _, n := range c.all() {
			n.thaw()
		}
		c.awaitValue(id, 30*time.Second, `"2s"`)
		if elapsed := c.clock() - start; elapsed < 4*time.Second {
			t.Errorf("two delays of 2s took %v", elapsed)
		}
		if r := c.await(waiter, 60*time.Second); r.Type != state.ResultValue && r.Type != state.ResultAbandoned {
			t.Errorf("%+v", r)
		}
		for _, root := range []state.ExecutionID{id, waiter} {
			var prev *effect
			for attempt := 1; attempt <= c.attempts(root); attempt++ {
				root.Attempt = attempt
				for _, e := range c.effects.forExecution(root.String()) {
					if prev != nil && (prev.end == 0 || prev.end > e.start) {
						t.Errorf("%s started while %s was alive", e.execution, prev.execution)
					}
					prev = &e
				}
			}
		}
	})
}

// If several handles are final, the first wins, even if the agent was notified only of another. One
// unknown handle fails the whole wait.
func TestSimFirstFinalHandleWins(t *testing.T) {
	inCluster(t, 3, 2, suspendPrograms, func(t *testing.T, c *simCluster) {
		var handles []string
		for range 2 {
			id := c.trigger("timedWait", "0s")
			c.awaitValue(id, time.Minute, `"0s"`)
			handles = append(handles, id.String())
		}
		for range 4 {
			c.awaitValue(c.trigger("first", strings.Join(handles, " ")), time.Minute, `"0 select_error: not_found: execution Rnone:1:1 does not exist"`)
		}
	})
}

// The timeout of a wait keeps running across leader changes.
func TestSimWaitTimeoutSurvivesLeaderChanges(t *testing.T) {
	inCluster(t, 3, 4, suspendPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 3 {
			ids = append(ids, c.trigger("timedWait", "6s"))
		}
		for range 3 {
			time.Sleep(1500 * time.Millisecond)
			_ = c.waitLeader().host.TransferLeadership(t.Context())
		}
		for _, id := range ids {
			c.awaitValue(id, 30*time.Second, `"6s"`)
		}
	})
}

// If a handle becomes final between the timeout of a wait and the decision, the next attempt starts
// immediately.
func TestSimCompletionsRaceSuspensions(t *testing.T) {
	inCluster(t, 1, 2, suspendPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for n := range 40 {
			ids = append(ids, c.trigger("awaitWork", fmt.Sprintf("%dms %dms", 20+n%5, 18+n%7)))
		}
		for _, id := range ids {
			if r := c.await(id, time.Minute); r.Type != state.ResultValue {
				t.Errorf("%s ended as %+v", id, r)
			}
		}
		view := c.waitLeader().store.View()
		for _, id := range ids {
			for e := range view.RunExecutions(id.Run, 0) {
				if len(query.WaitsFor(view, e)) > 0 || e.Wait != state.WaitNone {
					t.Errorf("%s is still waiting", e.ID())
				}
			}
		}
	})
}
