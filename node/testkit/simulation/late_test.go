package simulation

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/oklog/ulid/v2"
)

const shipKey = "ship"

// claim claims shipKey. It returns false if the function must not run.
func (p *simProcess) claim(announces bool) (mayRun bool, err error) {
	type answer struct {
		permit protocol.OnceReply
		err    error
	}
	ch := make(chan answer, 1)
	p.send(func() {
		request := protocol.OnceRequest{Key: shipKey, Arguments: "a", StopsCallers: true, Announces: announces}
		p.host.ClaimOnce(request, func(permit protocol.OnceReply, err error) { ch <- answer{permit, err} })
	})
	a := receive(p, ch)
	return a.permit.IdempotencyKey != "", a.err
}

// shipPrograms adds "ship", which has once=, and "order", which calls it. Their argument has the time
// before and after the claim, and optionally a time between the claim and the announcement of an effect.
func shipPrograms() map[string]program {
	programs := maps.Clone(simPrograms)
	programs["ship"] = func(p *simProcess, arg string) (string, error) {
		before, after, _ := strings.Cut(arg, " ")
		after, silence, announces := strings.Cut(after, " ")
		if _, err := work(p, before); err != nil {
			return "", err
		}
		mayRun, err := p.claim(announces)
		if err != nil {
			return "", err
		}
		if !mayRun {
			p.sleep(time.Hour) // until it is aborted
		}
		if announces {
			if _, err := work(p, silence); err != nil {
				return "", err
			}
			p.send(p.host.MayHaveEffect)
		}
		return work(p, after)
	}
	for _, node := range []string{"n0", "n1", "n2"} {
		programs["order@"+node] = func(p *simProcess, arg string) (string, error) { return p.call("ship", arg) }
	}
	return programs
}

// client is like newBacklog, but takes no time.
func (c *simCluster) client() *backlog {
	l := c.waitLeader()
	return &backlog{c, l, l.agent.Workspace()}
}

// startOrder starts a run on the leader, and returns the other node on which it ships.
func (c *simCluster) startOrder(durations string, isDurable bool) (*simNode, state.StepID) {
	b := c.client()
	resp := b.decide(&core.SubmitRun{
		RequestID: ulid.Make().String(), Workspace: b.workspace, Module: "m", Target: "order@" + b.l.name,
		Arguments: []state.Value{{Data: []byte(`"` + durations + `"`)}}, Options: state.Options{Durable: isDurable},
	})
	n := c.node(c.waitRunning(resp.RunID + ":2:1").node)
	if n == b.l {
		c.t.Fatal("the shipment runs on the leader")
	}
	return n, state.StepID{Run: resp.RunID, Number: 1}
}

func (c *simCluster) shipKey() *state.OnceKey {
	return c.waitLeader().store.View().OnceKey(c.waitLeader().agent.Workspace(), shipKey)
}

func (c *simCluster) waitKey(status state.OnceStatus, timeout time.Duration) {
	c.t.Helper()
	c.eventually("the key is "+string(status), timeout, func() bool {
		k := c.shipKey()
		return k != nil && k.Status == status
	})
}

// waitCompleted waits until the latest attempt of a step has a value, and returns its number.
func (c *simCluster) waitCompleted(step state.StepID, want string) (attempt int) {
	c.t.Helper()
	c.eventually(step.String()+" has completed", time.Minute, func() bool {
		e := c.waitLeader().store.View().LatestAttempt(step)
		attempt = e.Attempt
		return e.Result != nil && e.Result.Type == state.ResultValue && string(e.Result.Value.Data) == want
	})
	return attempt
}

// stopOrder starts an order, and isolates its shipment until the run has stopped.
func (c *simCluster) stopOrder() (n *simNode, root state.StepID) {
	c.client().decide(&settings.PutSetting{Name: state.SettingLease, Value: 15_000})
	n, root = c.startOrder("0s 2s", true)
	c.waitKey(state.OnceRunning, 5*time.Second)
	time.Sleep(100 * time.Millisecond)
	c.isolate(n, true)
	c.waitKey(state.OnceUnknown, time.Minute)
	c.eventually("the run has stopped", time.Minute, func() bool {
		return c.waitLeader().store.View().LatestAttempt(root).Result.ReasonCode() == state.ReasonUnknownCall
	})
	return n, root
}

// A shipment is still running when its node has been cut off for a while. Nothing can replace it.
func TestSimClaimOutlastsPartition(t *testing.T) {
	for name, isDurable := range map[string]bool{"plain": false, "durable": true} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, shipPrograms(), func(t *testing.T, c *simCluster) {
				n, root := c.startOrder("0s 12s", isDurable)
				c.waitKey(state.OnceRunning, 5*time.Second)
				time.Sleep(100 * time.Millisecond)
				c.isolate(n, true)
				time.Sleep(25 * time.Second)
				c.isolate(n, false)
				if attempt := c.waitCompleted(root, `"12s"`); attempt != 1 {
					t.Errorf("the run has needed %d attempts", attempt)
				}
			})
		})
	}
}

func TestSimLateResultContinuesRun(t *testing.T) {
	for name, restarts := range map[string]bool{"session lost": false, "node restarted": true} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, shipPrograms(), func(t *testing.T, c *simCluster) {
				n, root := c.stopOrder()
				if restarts {
					n.kill()
					n = c.restart(n)
				}
				c.isolate(n, false)
				c.waitCompleted(root, `"2s"`)
				if k := c.shipKey(); k.Status != state.OnceSucceeded || string(k.Value.Data) != `"2s"` {
					t.Errorf("key: %+v", k)
				}
			})
		})
	}
}

func TestSimLateResultContradictsUser(t *testing.T) {
	inCluster(t, 3, 2, shipPrograms(), func(t *testing.T, c *simCluster) {
		n, root := c.stopOrder()
		b := c.client()
		b.decide(&once.UndoOnce{RequestID: ulid.Make().String(), Workspace: b.workspace, Key: shipKey})
		c.isolate(n, false)
		c.eventually("the conflict is listed", time.Minute, func() bool {
			return len(repair.UnknownSteps(c.waitLeader().store.View(), b.workspace, "")) == 1
		})
		latest := c.waitLeader().store.View().LatestAttempt(root)
		if k := c.shipKey(); k.Status != state.OnceUndone || latest.Attempt != 1 {
			t.Errorf("the decision has not stood: %+v", k)
		}
	})
}

// A node is cut off until its shipment is killed: by the node alone, or after the leader has given up.
func TestSimKillBeforeEffectLeavesNoUnknownKey(t *testing.T) {
	for name, outage := range map[string]time.Duration{"in time": 165 * time.Second, "late": 4 * time.Minute} {
		for durations, isSilent := range map[string]bool{"0s 2s 30s": true, "0s 30s 0s": false} {
			t.Run(name+" "+durations, func(t *testing.T) {
				inCluster(t, 3, 2, shipPrograms(), func(t *testing.T, c *simCluster) {
					n, root := c.startOrder(durations, true)
					c.waitKey(state.OnceRunning, 5*time.Second)
					time.Sleep(100 * time.Millisecond)
					c.isolate(n, true)
					time.Sleep(outage)
					c.isolate(n, false)
					if isSilent {
						c.waitKey(state.OnceSucceeded, 2*time.Minute)
						c.waitCompleted(root, `"2s"`)
						return
					}
					time.Sleep(2 * time.Minute)
					if k := c.shipKey(); k.Status != state.OnceUnknown {
						t.Errorf("key: %+v", k)
					}
				})
			})
		}
	}
}

// A node is cut off after it has received a call with once=, and before that has claimed its key.
func TestSimUnclaimedCallRunsAgain(t *testing.T) {
	inCluster(t, 3, 2, shipPrograms(), func(t *testing.T, c *simCluster) {
		n, root := c.startOrder("1s 2s", false)
		c.isolate(n, true)
		time.Sleep(25 * time.Second)
		c.isolate(n, false)
		if attempt := c.waitCompleted(root, `"2s"`); attempt != 1 {
			t.Errorf("the run has needed %d attempts", attempt)
		}
	})
}

// Calls without retries are submitted just after a node has gone silent.
func TestSimUnsentCallsRunElsewhere(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		n := c.follower()
		c.isolate(n, true)
		for _, id := range b.add(9, "1s", state.Options{}) {
			c.awaitValue(id, 8*time.Second, `"1s"`)
		}
		c.isolate(n, false)
	})
}
