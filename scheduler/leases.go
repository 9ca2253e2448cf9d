package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// Leases unless a setting says otherwise, milliseconds: how long an execution may be without contact before it is killed and given up.
const (
	// ShortLease is what every execution begins with, and keeps if another attempt follows its loss.
	ShortLease = 10_000
	// LongLease is what the others get once they have run for a while.
	LongLease = 60 * 60 * 1000
	// MaxLease bounds what may be asked for.
	MaxLease = 365 * 24 * 60 * 60 * 1000
)

// LeaseOf is how long the leader waits for an execution of a silent session, milliseconds. Its agent kills it earlier.
func LeaseOf(s *state.Session, e *state.Execution) int64 {
	if e.Lease > 0 {
		return e.Lease
	}
	return s.Lease
}

// ExtendLease gives a running execution the lease that it is entitled to, which is in the answer. The agent may rely on it only
// then: the leader must never wait for a shorter time than the agent.
type ExtendLease struct {
	Session, Execution string
}

func (r *ExtendLease) session() *string { return &r.Session }

func (r *ExtendLease) decide(d *decision) (Answer, error) {
	old, err := d.live(r.Session, r.Execution)
	if err != nil {
		return Answer{}, err
	}
	e := *old
	if e.Lease = d.entitled(old); e.Lease > max(old.Lease, d.Session(r.Session).Lease) {
		d.Put(&e)
		return Answer{Lease: e.Lease}, nil
	}
	return Answer{Lease: old.Lease}, nil
}

// entitled is the lease that an execution should have: what its task asks for, else a short one if another attempt follows its
// loss, so that the next attempt begins soon.
func (d *decision) entitled(e *state.Execution) int64 {
	if asked := d.Step(e.ID().StepID()).Lease; asked > 0 {
		return asked
	}
	if d.restarts(e) {
		return 0
	}
	return d.Setting(state.SettingLease, LongLease)
}

// EndLease says that nothing of an execution is alive: its agent has seen the end of its process, or its lease has run out. If it
// has no result, it is abandoned for the reason.
type EndLease struct {
	Session, Execution string
	Reason             string
	// Used is all that it has used, if that has not come with its result.
	Used *state.Usage `codec:",omitempty"`
}

func (r *EndLease) session() *string { return &r.Session }

func (r *EndLease) decide(d *decision) (Answer, error) {
	id, _ := state.ParseExecutionID(r.Execution)
	old := d.Execution(id)
	if old == nil || old.Session != r.Session {
		return Answer{}, nil
	}
	switch e := d.using(old, r.Used); {
	case e.Lease != state.LeaseOver && (e.Result == nil || e.Lease != 0):
		d.endLease(e, r.Reason)
	case e != old:
		d.Put(e)
	}
	return Answer{}, nil
}

// endLease notes that nothing of an execution is alive, and abandons it if it has no result.
func (d *decision) endLease(old *state.Execution, reason string) {
	e := *old
	e.Lease = state.LeaseOver
	if e.Result != nil {
		d.endStreams(&e, &state.Ending{Reason: StreamAbandoned, Error: lostBy(reason)})
		d.Put(&e)
		return
	}
	result := &state.Result{Type: state.ResultAbandoned, Reason: reason}
	if d.underCancel(&e) {
		result = &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"}
	}
	d.finish(&e, result)
}

// NoteContact records since when a session is out of contact, or that it is in contact again.
type NoteContact struct {
	Session string
	// Silent is for how many milliseconds nothing was heard of it; 0 = it is in contact.
	Silent int64
}

func (r *NoteContact) session() *string { return &r.Session }

func (r *NoteContact) decide(d *decision) (Answer, error) {
	old := d.Session(r.Session)
	if old == nil || old.State == state.SessionLost || (old.SilentSince != 0) == (r.Silent > 0) {
		return Answer{}, nil
	}
	s := *old
	s.SilentSince = 0
	if r.Silent > 0 {
		s.SilentSince = d.now - r.Silent
	}
	d.Put(&s)
	return Answer{}, nil
}

// silent tells whether an execution is with a session that is out of contact.
func (d *decision) silent(e *state.Execution) bool {
	s := d.Session(e.Session)
	return s != nil && s.SilentSince != 0
}

// LoseNode is a person's statement that a machine is off: the leases of everything on it end at once.
type LoseNode struct {
	// Node is its name or its id.
	Node string
}

func (r *LoseNode) decide(d *decision) (Answer, error) {
	var silent []*state.Session
	for s := range d.Sessions() {
		switch {
		case s.Node != r.Node && s.NodeName != r.Node || s.State == state.SessionLost:
		case s.SilentSince == 0:
			e := refuse(CodeInContact, "node %s is in contact, or was a moment ago, so what it runs may be alive", r.Node)
			e.Hint = "stop it, or wait until 'coflux nodes' shows it as out of contact"
			return Answer{}, e
		default:
			silent = append(silent, s)
		}
	}
	if len(silent) == 0 {
		return Answer{}, refuse(CodeNotFound, "there is no node %s that is out of contact and was running anything", r.Node)
	}
	for _, s := range silent {
		d.lose(s, "node "+s.NodeName+" was declared lost")
	}
	return Answer{}, nil
}
