package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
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
	// pollTimeout bounds a poll, including everything that it stores. The leases of its first blobs
	// last twice as long.
	pollTimeout = time.Hour
)

// triggerPoll is one poll of a trigger. It stores values and redacts secrets as an execution does,
// but the leader has no record of such an execution.
type triggerPoll struct {
	*execution
	request *wire.Poll

	mu         sync.Mutex // guards the fields below
	findings   []triggers.Found
	assets     map[string]core.PersistAsset // by ID
	newState   []state.TriggerStatePart
	dropped    []string
	files      int // the number that match
	pollResult wire.PollResult
}

// poll runs the poll that the leader requested, and replies once its findings are committed.
func (a *Agent) poll(request *wire.Poll) {
	tp := &triggerPoll{request: request, assets: map[string]core.PersistAsset{}, pollResult: wire.PollResult{ID: request.ID}}
	tp.execution = &execution{a: a, id: "poll-" + request.ID, assign: &wire.Assign{Secrets: request.Secrets}, files: newAssetFiles()}
	tp.ctx, tp.cancel = context.WithTimeout(tp.claim.Context(a.Ctx), pollTimeout)
	a.mu.Lock()
	session, conn := a.session, a.conn
	a.mu.Unlock()
	if conn == nil {
		tp.cancel()
		return
	}
	a.wg.Go(func() {
		defer tp.cancel()
		go func() { // the next connection may be to another leader, which polls again
			select {
			case <-conn.Done():
				tp.cancel()
			case <-tp.ctx.Done():
			}
		}()
		var err error
		if panicErr := panics.Call(a.Log, "a poll of trigger "+request.Module+"/"+request.Target, func() { err = tp.run(session) }); panicErr != nil {
			err = errors.New(bugMessage + panicErr.Error())
		}
		a.mu.Lock()
		a.endClaimLocked(&tp.claim)
		a.mu.Unlock()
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
		result.Error = tp.mask.Load().Text(result.Error)
		conn.Send(&wire.Frame{PollResult: &result})
	})
}

func (tp *triggerPoll) run(session string) error {
	secrets, err := tp.secrets()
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
	return tp.commit(session)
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
func (tp *triggerPoll) commit(session string) error {
	for from := 0; ; {
		r := &triggers.NoteFound{Session: session, Name: tp.request.Module + "/" + tp.request.Target, Look: tp.request.ID, Version: tp.request.Version, From: from}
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
		if err := tp.submitAndWait(r); err != nil || r.Last {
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

// submitAndWait sends a request and waits for the response.
func (tp *triggerPoll) submitAndWait(r core.Request) error {
	response := make(chan *core.Error, 1)
	tp.a.mu.Lock()
	tp.a.sendRequestLocked(r, func(p core.Reply) { response <- p.Err })
	tp.a.mu.Unlock()
	select {
	case refusal := <-response:
		if refusal != nil {
			return refusal
		}
		return nil
	case <-tp.ctx.Done():
		return tp.ctx.Err()
	}
}
