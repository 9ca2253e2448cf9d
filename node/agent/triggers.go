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
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// MaxRunsPerPoll is the maximum number of runs that one poll may request.
	MaxRunsPerPoll = 100_000
	// foundPerRequest is the approximate number of bytes of those runs per request.
	foundPerRequest = 48 << 10
	// maxDescribedFound is how many of those runs the poll result describes.
	maxDescribedFound = 20
	// pollTimeout bounds a poll, including everything that it stores. The leases of its first blobs
	// last twice as long.
	pollTimeout = time.Hour
)

// triggerPoll is one poll of a trigger. It stores values and redacts secrets as an execution does,
// but the leader has no record of such an execution.
type triggerPoll struct {
	*execution
	request *wire.Poll

	mu         sync.Mutex // guards the rest
	found      []scheduler.Found
	assets     map[string]scheduler.PersistAsset // by ID
	newState   []state.TriggerStatePart
	dropped    []string
	pollResult wire.PollResult
}

// poll runs the poll that the leader requested, and replies once its findings are committed.
func (a *Agent) poll(request *wire.Poll) {
	l := &triggerPoll{request: request, assets: map[string]scheduler.PersistAsset{}, pollResult: wire.PollResult{ID: request.ID}}
	l.execution = &execution{a: a, id: "look-" + request.ID, assign: &wire.Assign{Secrets: request.Secrets}, files: newAssetFiles()}
	l.ctx, l.cancel = context.WithTimeout(a.Ctx, pollTimeout)
	a.mu.Lock()
	session, conn := a.session, a.conn
	a.mu.Unlock()
	if conn == nil {
		l.cancel()
		return
	}
	a.wg.Go(func() {
		defer l.cancel()
		go func() { // the next connection may be to another leader, which polls again
			select {
			case <-conn.Done():
				l.cancel()
			case <-l.ctx.Done():
			}
		}()
		var err error
		if bug := panics.Call(a.Log, "a poll of trigger "+request.Module+"/"+request.Target, func() { err = l.run(session) }); bug != nil {
			err = errors.New(bugMessage + bug.Error())
		}
		l.mu.Lock()
		result := l.pollResult
		l.mu.Unlock()
		var refused *scheduler.Error
		switch {
		case errors.As(err, &refused):
			result = wire.PollResult{ID: request.ID, Error: refused.Message, Outdated: refused.Code == scheduler.CodeOutdated || refused.Code == scheduler.CodeFenced}
		case err != nil:
			result = wire.PollResult{ID: request.ID, Error: err.Error(), Output: result.Output}
		}
		result.Error = l.mask.Load().Text(result.Error)
		conn.Send(&wire.Frame{PollResult: &result})
	})
}

func (l *triggerPoll) run(session string) error {
	secrets, err := l.secrets()
	if err != nil {
		return err
	}
	switch l.request.Source.Kind {
	case state.SourceFiles:
		err = l.pollFiles(secrets)
	case state.SourceFunction:
		err = l.pollFunction(secrets)
	default:
		err = fmt.Errorf("this version does not support triggers of kind %q", l.request.Source.Kind)
	}
	if err != nil || l.request.DryRun || len(l.found)+len(l.newState)+len(l.dropped) == 0 {
		return err
	}
	return l.commit(session)
}

// add records the argument of a run.
func (l *triggerPoll) add(argument state.Value, description string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.found) == MaxRunsPerPoll {
		return fmt.Errorf("a poll may start at most %d runs, but this one found more: return fewer items at a time, or group several into each run with batch=", MaxRunsPerPoll)
	}
	l.found = append(l.found, scheduler.Found{Argument: argument, What: description})
	if l.pollResult.Runs++; len(l.pollResult.Found) < maxDescribedFound {
		l.pollResult.Found = append(l.pollResult.Found, description)
	}
	return nil
}

// note adds a message for users to the poll result.
func (l *triggerPoll) note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pollResult.Notes = append(l.pollResult.Notes, fmt.Sprintf(format, args...))
}

// commit submits the poll's findings to the leader, in as many requests as needed. The last one
// carries the trigger's state.
func (l *triggerPoll) commit(session string) error {
	for from := 0; ; {
		r := &scheduler.NoteFound{Session: session, Name: l.request.Module + "/" + l.request.Target, Look: l.request.ID, Version: l.request.Version, From: from}
		size := 0
		// Assets go first, because a batch may refer to more of them than fit in a request.
		for id, a := range l.assets {
			if size >= foundPerRequest {
				break
			}
			r.Assets, size = append(r.Assets, a), size+512+len(a.Name)
			delete(l.assets, id)
		}
		for ; from < len(l.found) && size < foundPerRequest; from++ {
			f := l.found[from]
			r.Found, size = append(r.Found, f), size+128+len(f.What)+sizeOf(&f.Argument)
		}
		if r.Last = from == len(l.found) && len(l.assets) == 0; r.Last {
			r.Memory, r.Dropped = l.newState, l.dropped
		}
		if err := l.decide(r); err != nil || r.Last {
			return err
		}
	}
}

// sizeOf estimates how many bytes a value takes in a row.
func sizeOf(v *state.Value) int {
	if v == nil {
		return 0
	}
	return len(v.Data) + len(v.Exact) + 256*len(v.References) + 128 + sizeOf(v.Sealed)
}

// decide sends a request and waits for the answer.
func (l *triggerPoll) decide(r scheduler.Request) error {
	answer := make(chan *scheduler.Error, 1)
	l.a.mu.Lock()
	l.a.sendRequestLocked(r, func(p scheduler.Reply) { answer <- p.Err })
	l.a.mu.Unlock()
	select {
	case refused := <-answer:
		if refused != nil {
			return refused
		}
		return nil
	case <-l.ctx.Done():
		return l.ctx.Err()
	}
}
