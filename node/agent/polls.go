package agent

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/agent/polls"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// pollTimeout bounds a poll, including everything that it stores. The leases of its first blobs
// last twice as long.
const pollTimeout = time.Hour

// newPoller returns the poller of an agent that has its Config.
func (a *Agent) newPoller() *polls.Poller {
	return &polls.Poller{
		Store:     a.Values,
		Vault:     a.vault.Load,
		Getenv:    a.Getenv,
		Runner:    loadingRunner{a.Runner, a},
		Secondary: a.Open.NodeSlots > 0,
		OnFenced:  a.runnerFenced,
		Transfers: &a.wg,
		Log:       a.Log,
	}
}

// loadingRunner imports the code of a job if it has been unloaded.
type loadingRunner struct {
	Runner
	agent *Agent
}

func (r loadingRunner) Run(job protocol.Job, host protocol.Caller) error {
	return r.agent.runLoading(r.agent.Ctx, job, host)
}

// poll runs the poll that the leader requested, and replies once its findings are committed.
func (a *Agent) poll(request *wire.Poll) {
	a.mu.Lock()
	leader := polls.Leader{Session: a.session, Submit: a.submitAndWait}
	conn := a.conn
	a.mu.Unlock()
	if conn == nil {
		return
	}
	claim := new(blob.Claim)
	ctx, cancel := context.WithTimeout(claim.Context(a.Ctx), pollTimeout)
	a.wg.Go(func() {
		defer cancel()
		go func() { // the next connection may be to another leader, which polls again
			select {
			case <-conn.Done():
				cancel()
			case <-ctx.Done():
			}
		}()
		result := a.poller.Poll(ctx, request, leader)
		a.mu.Lock()
		a.endClaimLocked(claim)
		a.mu.Unlock()
		conn.Send(&wire.Frame{PollResult: &result})
	})
}

// submitAndWait sends a request and waits for the response.
func (a *Agent) submitAndWait(ctx context.Context, r core.Request) error {
	response := make(chan *core.Error, 1)
	a.mu.Lock()
	a.sendRequestLocked(r, func(p core.Reply) { response <- p.Err })
	a.mu.Unlock()
	select {
	case refusal := <-response:
		if refusal != nil {
			return refusal
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// probe sends the leader the first files that this node finds in a trigger's directories.
func (a *Agent) probe(request *wire.Probe) {
	a.mu.Lock()
	conn := a.conn
	a.mu.Unlock()
	if conn == nil {
		return
	}
	a.poller.Probe(a.Ctx, request, func(result *wire.ProbeResult) { conn.Send(&wire.Frame{ProbeResult: result}) })
}
