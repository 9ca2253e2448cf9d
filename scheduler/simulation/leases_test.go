package simulation

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// simLeases has agents ask for longer leases, go out of contact until their short leases have run
// out, and come back.
type simLeases struct {
	*sim
	rng *rand.Rand
	// silent is, by session, for how long nothing was heard of it; ending counts the leases of it
	// that the leader is ending, until when the agent is not let in.
	silent map[string]int64
	ending map[string]int
}

func newSimLeases(s *sim, seed uint64) *simLeases {
	return &simLeases{sim: s, rng: rand.New(rand.NewPCG(seed, 5)), silent: map[string]int64{}, ending: map[string]int{}}
}

func (l *simLeases) act() {
	if l.calm {
		return
	}
	a := l.agents[l.rng.IntN(len(l.agents))]
	switch n := l.rng.IntN(100); {
	case !a.reconciled:
	case n < 8:
		l.fallSilent(a)
	case n < 40:
		for _, id := range slices.Sorted(maps.Keys(a.bodies)) {
			if l.rng.IntN(2) == 0 {
				a.ask(&scheduler.ExtendLease{Session: a.session, Execution: id}, func(scheduler.Reply) {})
			}
		}
	}
}

// fallSilent cuts an agent off for as long as a short lease: its fence kills what has no longer
// one, and the leader gives up some.
func (l *simLeases) fallSilent(a *simAgent) {
	l.tracef("%s is silent for %d ms", a.node, scheduler.ShortLease)
	a.disconnect()
	a.away = 2 + l.rng.IntN(6)
	l.silent[a.session] = scheduler.ShortLease
	for _, id := range slices.Sorted(maps.Keys(a.bodies)) {
		if execution(l.view(), id).Lease <= 0 {
			delete(a.bodies, id)
		}
	}
	session := a.session
	l.inbox = append(l.inbox, mail{&scheduler.NoteContact{Session: session, Silent: scheduler.ShortLease}, nil})
	for e := range l.view().Leased(session) {
		if e.Lease <= 0 && l.rng.IntN(4) > 0 {
			l.ending[session]++
			l.inbox = append(l.inbox, mail{&scheduler.EndLease{Session: session, Execution: e.ID().String(), Reason: "silence"},
				func(scheduler.Reply) { l.ending[session]-- }})
		}
	}
}

// changed: the next leader counts silence anew, and gives up nothing that the last one was about
// to.
func (l *simLeases) changed() {
	clear(l.silent)
	clear(l.ending)
}

// back lets a session in again, unless leases of it are being ended.
func (l *simLeases) back(a *simAgent) bool {
	if l.ending[a.session] > 0 {
		return false
	}
	if l.silent[a.session] > 0 {
		l.inbox = append(l.inbox, mail{&scheduler.NoteContact{Session: a.session}, nil})
		delete(l.silent, a.session)
	}
	return true
}

// over: the agent has seen the end of an execution whose result is known to the leader.
func (a *simAgent) over(id string) {
	if e := execution(a.view(), id); e != nil && e.Lease > 0 && e.Result != nil && e.Session == a.session {
		a.inbox = append(a.inbox, mail{&scheduler.EndLease{Session: a.session, Execution: id}, nil})
	}
}

// overlaps fails if an earlier attempt of a step is alive on an agent whose session is not lost.
func (s *sim) overlaps(id string) {
	e := execution(s.view(), id)
	for _, a := range s.agents {
		for other := range a.bodies {
			b := execution(s.view(), other)
			if row := s.view().Session(a.session); b != nil && row != nil && row.State != state.SessionLost && !a.frozen &&
				b.ID().StepID() == e.ID().StepID() && b.Attempt < e.Attempt && b.Workspace == e.Workspace {
				s.failf("%s begins while %s is alive on %s", id, other, a.node)
			}
		}
	}
}

// abandons books the end of a lease.
func (o *oracle) abandons(e *oracleExec, reason string, now int64) {
	if e.doomed {
		e.result = "cancelled"
		return
	}
	result := &state.Result{Type: state.ResultAbandoned, Reason: reason}
	e.result, e.ended, e.forsaken = resultText(result), now, true
	if !o.loses(e, result, now) {
		o.fails(e, result, now)
	}
}

// leased follows what is asked about leases.
func (o *oracle) leased(r scheduler.Request, reply scheduler.Reply, now int64) (ours bool, err error) {
	switch r := r.(type) {
	case *scheduler.ExtendLease:
		e, code := o.speaks(r.Session, r.Execution)
		if err := refusedAs(reply, code); err != nil || code != "" {
			return true, err
		}
		e.long = reply.Answer.Lease > 0
		return true, nil
	case *scheduler.EndLease:
		e := o.execs[r.Execution]
		if reply.Err != nil {
			return true, errors.New("the end of a lease was refused")
		}
		if e == nil || e.session != r.Session {
			return true, nil
		}
		e.gone = true
		if e.result == "" {
			o.abandons(e, r.Reason, now)
		}
		return true, nil
	case *scheduler.NoteContact:
		return true, nil
	}
	return false, nil
}
