package polls

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

const (
	// MaxRunsPerPoll is the maximum number of runs that one poll may request.
	MaxRunsPerPoll = 100_000
	// findingBytesPerRequest is the approximate size, in bytes, of the poll findings that one
	// request carries.
	findingBytesPerRequest = 48 << 10
	// maxDescribedFindings is the maximum number of findings that the poll result describes.
	maxDescribedFindings = 20
)

// Leader commits the findings of a poll.
type Leader struct {
	// Session is the agent's session when the poll began.
	Session string
	// Submit sends a request and waits for the response. A refusal is a *core.Error.
	Submit func(context.Context, core.Request) error
}

// triggerPoll is one poll of a trigger.
type triggerPoll struct {
	poller  *Poller
	ctx     context.Context
	request *wire.Poll
	scope   values.Scope

	mu         sync.Mutex // guards the fields below
	findings   []triggers.Found
	assets     map[string]assets.PersistAsset // by ID
	newState   []state.TriggerStatePart
	dropped    []string
	files      int // the number that match
	pollResult wire.PollResult
}

// Poll runs the poll that the leader requested, and returns once its findings are committed. The
// caller must cancel ctx afterwards, which ends any transfers that remain.
func (p *Poller) Poll(ctx context.Context, request *wire.Poll, leader Leader) wire.PollResult {
	tp := &triggerPoll{
		poller:     p,
		ctx:        ctx,
		request:    request,
		scope:      values.Scope{Store: p.Store, Vault: p.Vault},
		assets:     map[string]assets.PersistAsset{},
		pollResult: wire.PollResult{ID: request.ID},
	}
	var err error
	subject := "a poll of trigger " + request.Module + "/" + request.Target
	if panicErr := panics.Call(p.Log, subject, func() { err = tp.run(leader) }); panicErr != nil {
		err = errors.New(panics.BugMessage + panicErr.Error())
	}
	tp.mu.Lock()
	result := tp.pollResult
	tp.mu.Unlock()
	var refusal *core.Error
	switch {
	case errors.As(err, &refusal):
		result = wire.PollResult{ID: request.ID, Error: refusal.Message, Outdated: refusal.Code == triggers.CodeOutdated || refusal.Code == core.CodeFenced}
	case err != nil:
		result = wire.PollResult{ID: request.ID, Error: err.Error(), Output: result.Output}
	}
	result.Error = tp.scope.Mask().Text(result.Error)
	return result
}

func (tp *triggerPoll) run(leader Leader) error {
	secrets, err := tp.scope.UseSecrets(tp.request.Secrets, tp.poller.Getenv)
	if err != nil {
		return err
	}
	switch tp.request.Source.Kind {
	case state.SourceFiles:
		err = tp.pollFiles(secrets)
	case state.SourceFunction:
		err = tp.pollFunction(secrets)
	default:
		err = fmt.Errorf("this version does not support triggers of kind %q", tp.request.Source.Kind)
	}
	if err != nil || tp.request.DryRun || len(tp.findings)+len(tp.newState)+len(tp.dropped) == 0 {
		return err
	}
	return tp.commit(leader)
}

// add records the argument of a run.
func (tp *triggerPoll) add(argument state.Value, description string) error {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	if len(tp.findings) == MaxRunsPerPoll {
		return fmt.Errorf("a poll may start at most %d runs, but this one found more: return fewer items at a time, or group several into each run with batch=", MaxRunsPerPoll)
	}
	tp.findings = append(tp.findings, triggers.Found{Argument: argument, What: description})
	if tp.pollResult.Runs++; len(tp.pollResult.Found) < maxDescribedFindings {
		tp.pollResult.Found = append(tp.pollResult.Found, description)
	}
	return nil
}

// note adds a message for users to the poll result.
func (tp *triggerPoll) note(format string, args ...any) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.pollResult.Notes = append(tp.pollResult.Notes, fmt.Sprintf(format, args...))
}

// commit submits the poll's findings to the leader, in as many requests as needed. The last one
// carries the trigger's state.
func (tp *triggerPoll) commit(leader Leader) error {
	for from := 0; ; {
		r := &triggers.NoteFound{
			Session: leader.Session,
			Name:    tp.request.Module + "/" + tp.request.Target,
			Look:    tp.request.ID,
			Version: tp.request.Version,
			From:    from,
		}
		size := 0
		// Assets go first, because a batch may refer to more of them than fit in a request.
		for id, a := range tp.assets {
			if size >= findingBytesPerRequest {
				break
			}
			r.Assets, size = append(r.Assets, a), size+512+len(a.Name)
			delete(tp.assets, id)
		}
		for ; from < len(tp.findings) && size < findingBytesPerRequest; from++ {
			f := tp.findings[from]
			r.Found, size = append(r.Found, f), size+128+len(f.What)+estimateValueSize(&f.Argument)
		}
		if r.Last = from == len(tp.findings) && len(tp.assets) == 0; r.Last {
			r.Memory, r.Dropped, r.Files = tp.newState, tp.dropped, tp.files
		}
		if err := leader.Submit(tp.ctx, r); err != nil || r.Last {
			return err
		}
	}
}

// estimateValueSize estimates how many bytes a value takes in a row.
func estimateValueSize(v *state.Value) int {
	if v == nil {
		return 0
	}
	return len(v.Data) + len(v.Pickle) + 256*len(v.References) + 128 + estimateValueSize(v.Sealed)
}
