package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/oklog/ulid/v2"
)

// TestSimWebhooks sends deliveries several times, also concurrently, while nodes crash, leaders
// change and the webhooks are paused or rate limited. Each acknowledged delivery has exactly one
// run, whose ID is in every acknowledgment.
func TestSimWebhooks(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 1, 30, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { runWebhookSimulation(t, seed) })
	})
}

// delivery is one event from a sender. Its name is the argument of its run.
type delivery struct {
	hook *state.Webhook
	id   string // "" if the sender provides none
	name string
}

// webhookSenders sends deliveries, and records the responses.
type webhookSenders struct {
	*nemesis
	senders sync.WaitGroup

	ackMu sync.Mutex
	acks  map[string][]string // the acknowledged runs, by delivery name
}

func runWebhookSimulation(t *testing.T, seed uint64) {
	c := newSimCluster(t, 4)
	c.encodeFrames, c.shortLease = seed%2 == 0, 3_000
	c.programs = map[string]program{"hook": func(*simProcess, string) (string, error) { return "done", nil }}
	w := &webhookSenders{nemesis: &nemesis{simCluster: c, rng: rand.New(rand.NewPCG(seed, 1)), log: t.Logf, faulted: map[string]bool{}}, acks: map[string][]string{}}
	defer c.stop()
	c.bootstrap(3)
	workspace := w.waitLeader().store.View().WorkspaceByName("p", "w").ID
	w.submit(&deployments.RegisterManifests{Workspace: workspace, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "hook", Definition: []byte("{}")}}}}})
	var hooks []*state.Webhook
	for _, perMinute := range []int{6000, 8} {
		name := fmt.Sprint("h", perMinute)
		w.submit(&triggers.AddWebhook{Workspace: workspace, Name: name, Sealed: []byte("secret"), Terms: state.WebhookConfig{Module: "m", Target: "hook", PerMinute: perMinute}})
		hooks = append(hooks, w.waitLeader().store.View().Webhook(workspace, name))
	}

	var sent []delivery
	for round := range 12 {
		for i, hook := range hooks { // both get the same ids
			d := delivery{hook, fmt.Sprint(round), fmt.Sprintf(`"%d/%d"`, i, round)}
			sent = append(sent, d)
			for range 1 + w.rng.IntN(3) {
				w.send(d)
			}
		}
		w.send(sent[w.rng.IntN(len(sent))])
		w.send(delivery{hooks[0], "", fmt.Sprintf(`"no id/%d"`, round)})
		w.sleepUpTo(20)
		w.fault()
		w.sleepUpTo(1500)
		if w.rng.IntN(6) == 0 {
			for _, paused := range []bool{true, false} {
				w.submit(&triggers.ChangeWebhook{Workspace: workspace, Name: hooks[0].Name, Paused: &paused})
				w.send(sent[len(sent)-2])
				w.sleepUpTo(300)
			}
		}
	}
	w.heal()
	w.senders.Wait()
	for _, d := range sent { // redeliver everything
		w.send(d)
	}
	w.senders.Wait()
	w.quiesce()
	w.checkRuns(workspace, sent)
}

// send delivers once in the background. Like the node that receives a request, it retries with the
// same request id if the leader does not reply. It times out after three seconds, and does not
// retry a refusal.
func (w *webhookSenders) send(d delivery) {
	rng := rand.New(rand.NewPCG(w.rng.Uint64(), 0))
	w.senders.Go(func() {
		time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
		call := &triggers.CallWebhook{RequestID: ulid.Make().String(), Webhook: d.hook.ID, Sealed: d.hook.Sealed, Delivery: d.id,
			Module: "m", Target: "hook", Arguments: []state.Value{{Data: []byte(d.name)}}}
		for deadline := time.Now().Add(3 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			l := w.leader()
			if l == nil {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			reply, err := l.coord.Decide(ctx, call)
			cancel()
			if err != nil || rng.IntN(4) == 0 { // the reply is lost
				continue
			}
			if reply.Err == nil {
				w.ackMu.Lock()
				w.acks[d.name] = append(w.acks[d.name], reply.Response.IDs().RunID)
				w.ackMu.Unlock()
			} else if code := reply.Err.Code; code != triggers.CodePaused && code != core.CodeRateLimited {
				w.t.Errorf("delivery %s: %v", d.name, reply.Err)
			}
			return
		}
	})
}

func (w *webhookSenders) checkRuns(workspace string, sent []delivery) {
	v, runs := w.waitLeader().store.View(), map[string]string{}
	for run := range v.RunsByWorkspace(workspace, 0, "") {
		name := string(v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments[0].Data)
		if runs[name] != "" {
			w.t.Errorf("delivery %s has runs %s and %s", name, runs[name], run.ID)
		}
		runs[name] = run.ID
	}
	for name, acks := range w.acks {
		for _, run := range acks {
			if run != runs[name] {
				w.t.Errorf("delivery %s was acknowledged with run %q, but its run is %q", name, run, runs[name])
			}
		}
	}
	if len(w.acks) < len(sent)/2 {
		w.t.Errorf("only %d of %d deliveries were acknowledged", len(w.acks), len(sent))
	}
}
