package simulation

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// checkLocks checks that no attempt has started while an earlier one of its step still had a lock.
func (c *simCluster) checkLocks() {
	c.t.Helper()
	holders := map[string]effect{} // by step
	for _, e := range c.effects.list() {
		step := e.execution[:strings.LastIndexByte(e.execution, ':')]
		if holder, ok := holders[step]; ok && (holder.diedAt == 0 || holder.diedAt > e.start) {
			c.t.Errorf("%s started at %v, and met the lock of %+v", e.execution, e.start, holder)
		}
		if e.holdsLock {
			holders[step] = e
		}
	}
}

// lockingPrograms has "locking", which calls a task with retries that runs for ten minutes. The task takes
// a lock after the duration in its argument.
func lockingPrograms() map[string]program {
	programs := maps.Clone(simPrograms)
	programs["lock"] = func(p *simProcess, arg string) (string, error) {
		delay, err := time.ParseDuration(arg)
		p.sleep(delay)
		p.lock()
		p.sleep(10*time.Minute - delay)
		return "done", err
	}
	programs["locking"] = func(p *simProcess, arg string) (string, error) {
		h, err := p.submitWithRetries(2, "lock", arg)
		if err != nil {
			return "", err
		}
		return p.result(h)
	}
	return programs
}

// startLocking returns when the task of "locking" has reached an age.
func (c *simCluster) startLocking(lockAfter, age time.Duration) (root state.ExecutionID, task effect) {
	root = c.trigger("locking", lockAfter.String())
	task = c.waitRunning(root.Run + ":2:1")
	time.Sleep(age)
	return root, task
}

// A machine falls silent. The invariant itself is checked by checkLocks.
func TestSimReplacementMeetsNoLock(t *testing.T) {
	const old = pyexec.LockLease + 10*time.Second
	for name, tt := range map[string]struct{ lockAfter, age, failover time.Duration }{
		"young":              {0, 20 * time.Second, 10 * time.Second},
		"old":                {0, old, pyexec.LockLease},
		"old without a lock": {10 * time.Minute, old, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, lockingPrograms(), func(t *testing.T, c *simCluster) {
				root, task := c.startLocking(tt.lockAfter, tt.age)
				cutAt := c.clock()
				c.isolate(c.node(task.node), true)
				time.Sleep(tt.failover - 5*time.Second)
				retry := c.waitRunning(root.Run + ":2:2")
				if took := retry.start - cutAt; took < tt.failover-2*time.Second {
					t.Errorf("it was replaced after only %s", took)
				}
				c.isolate(c.node(task.node), false)
			})
		})
	}
}

func TestSimLongJobWithLockOutlastsOutage(t *testing.T) {
	for name, tt := range map[string]struct{ lockAfter, outage time.Duration }{
		"one minute":   {0, time.Minute},
		"a late lock":  {5 * time.Minute, time.Minute},
		"with a pause": {0, pyexec.PauseLimit - 10*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, lockingPrograms(), func(t *testing.T, c *simCluster) {
				root, _ := c.startLocking(tt.lockAfter, 5*time.Minute+3*time.Second)
				c.isolateAll(true)
				time.Sleep(tt.outage)
				c.isolateAll(false)
				c.awaitValue(root, 10*time.Minute, `"done"`)
				if all := c.effects.list(); slices.ContainsFunc(all, func(e effect) bool { return e.killed }) {
					t.Errorf("a process was killed: %+v", all)
				}
			})
		})
	}
}

// A kill would leave the key unknown, so such a task does not wait five seconds for its long lease.
func TestSimYoungOnceTaskWithLockOutlastsOutage(t *testing.T) {
	programs := maps.Clone(simPrograms)
	programs["pay"] = func(p *simProcess, arg string) (string, error) {
		claimed := make(chan error, 1)
		p.send(func() {
			p.host.ClaimOnce(protocol.OnceRequest{Key: "pay:1"}, func(_ protocol.OnceReply, err error) { claimed <- err })
		})
		if err := receive(p, claimed); err != nil {
			return "", err
		}
		p.lock()
		return work(p, arg)
	}
	inCluster(t, 3, 2, programs, func(t *testing.T, c *simCluster) {
		root := c.trigger("pay", "30s")
		c.waitRunning(root.String())
		time.Sleep(2500 * time.Millisecond)
		c.isolateAll(true)
		time.Sleep(20 * time.Second)
		c.isolateAll(false)
		c.awaitValue(root, time.Minute, `"30s"`)
	})
}
