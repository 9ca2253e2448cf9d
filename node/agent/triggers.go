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
	// MaxFound is how many runs one look may ask for.
	MaxFound = 100_000
	// foundPerRequest is about how many bytes of them go into one request.
	foundPerRequest = 48 << 10
	// namedFound is how many of them the answer describes.
	namedFound = 20
	// longestLook bounds a look with all that it stores. The leases of its first blobs last twice as long.
	longestLook = time.Hour
)

// look is one look of a trigger. It stores values and hides secrets as an execution does, but the leader knows no such execution.
type look struct {
	*execution
	ask *wire.Look

	mu      sync.Mutex // guards the rest
	found   []scheduler.Found
	assets  map[string]scheduler.PersistAsset // by id
	memory  []state.Memory
	dropped []string
	said    wire.Looked
}

// look does what the leader asks for, and answers when that is committed.
func (a *Agent) look(ask *wire.Look) {
	l := &look{ask: ask, assets: map[string]scheduler.PersistAsset{}, said: wire.Looked{ID: ask.ID}}
	l.execution = &execution{a: a, id: "look-" + ask.ID, assign: &wire.Assign{Secrets: ask.Secrets}, files: newAssetFiles()}
	l.ctx, l.cancel = context.WithTimeout(a.Ctx, longestLook)
	a.mu.Lock()
	session, conn := a.session, a.conn
	a.mu.Unlock()
	if conn == nil {
		l.cancel()
		return
	}
	a.wg.Go(func() {
		defer l.cancel()
		go func() { // the next connection may lead to another leader, which asks again
			select {
			case <-conn.Done():
				l.cancel()
			case <-l.ctx.Done():
			}
		}()
		var err error
		if bug := panics.Call(a.Log, "a look of trigger "+ask.Module+"/"+ask.Target, func() { err = l.run(session) }); bug != nil {
			err = errors.New(bugMessage + bug.Error())
		}
		l.mu.Lock()
		said := l.said
		l.mu.Unlock()
		var refused *scheduler.Error
		switch {
		case errors.As(err, &refused):
			said = wire.Looked{ID: ask.ID, Error: refused.Message, Outdated: refused.Code == scheduler.CodeOutdated || refused.Code == scheduler.CodeFenced}
		case err != nil:
			said = wire.Looked{ID: ask.ID, Error: err.Error(), Output: said.Output}
		}
		said.Error = l.mask.Load().Text(said.Error)
		conn.Send(&wire.Frame{Looked: &said})
	})
}

func (l *look) run(session string) error {
	secrets, err := l.secrets()
	if err != nil {
		return err
	}
	switch l.ask.Source.Kind {
	case state.SourceFiles:
		err = l.forFiles(secrets)
	case state.SourceFunction:
		err = l.byFunction(secrets)
	default:
		err = fmt.Errorf("this version does not know triggers of the kind %q", l.ask.Source.Kind)
	}
	if err != nil || l.ask.Trial || len(l.found)+len(l.memory)+len(l.dropped) == 0 {
		return err
	}
	return l.handIn(session)
}

// add notes the argument of a run.
func (l *look) add(argument state.Value, what string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.found) == MaxFound {
		return fmt.Errorf("a look may start %d runs, and this one has found more: return fewer things at a time, or put several into each run with batch=", MaxFound)
	}
	l.found = append(l.found, scheduler.Found{Argument: argument, What: what})
	if l.said.Runs++; len(l.said.Found) < namedFound {
		l.said.Found = append(l.said.Found, what)
	}
	return nil
}

// note adds a sentence to what people see of the look.
func (l *look) note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.said.Notes = append(l.said.Notes, fmt.Sprintf(format, args...))
}

// handIn gives the leader what was found, in as many requests as it takes. The last one has the memory.
func (l *look) handIn(session string) error {
	for from := 0; ; {
		r := &scheduler.NoteFound{Session: session, Name: l.ask.Module + "/" + l.ask.Target, Look: l.ask.ID, Version: l.ask.Version, From: from}
		size := 0
		// Assets go first, because a batch may refer to more of them than fit a request.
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
			r.Memory, r.Dropped = l.memory, l.dropped
		}
		if err := l.decide(r); err != nil || r.Last {
			return err
		}
	}
}

// sizeOf is about how many bytes a value takes in a row.
func sizeOf(v *state.Value) int {
	if v == nil {
		return 0
	}
	return len(v.Data) + len(v.Exact) + 256*len(v.References) + 128 + sizeOf(v.Sealed)
}

// decide waits for the answer to a request.
func (l *look) decide(r scheduler.Request) error {
	answer := make(chan *scheduler.Error, 1)
	l.a.mu.Lock()
	l.a.askLocked(r, func(p scheduler.Reply) { answer <- p.Err })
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
