package leader

import (
	"cmp"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
)

const (
	// DiskCheckInterval is how often the leader checks the voters' disks.
	DiskCheckInterval = time.Second
	// transferRetryDelay is how long the leader waits after a failed leadership transfer.
	transferRetryDelay = 10 * time.Second
	// slowAppend and slowFactor define a slow leader: its appends take at least slowAppend, and all
	// recent appends of another voter are slowFactor times as fast. The margin is large, so that
	// leadership does not flap after a small change.
	slowAppend = 40 * time.Millisecond
	slowFactor = 4
	// slowChecks is how many consecutive checks must find the leader slow before it transfers
	// leadership. Checks without a new append in between do not count, and each full second that an
	// append takes counts as another check.
	slowChecks = 5
	// pressureChecks is how many consecutive checks must find the leader under pressure, and another
	// voter not.
	pressureChecks = 5
	// settleChecks is how many checks a new leader lets pass before it yields to pressure. A load that
	// moves between the nodes would otherwise cause one election after another.
	settleChecks = 60
)

// VoterDisks describes the usage and speed of the voters' disks.
type VoterDisks struct {
	Voters  int                  // including voters that did not respond
	Self    wire.Load            // the leader's load
	Appends uint64               // appends to the leader's log since it started
	Others  map[string]wire.Load // other voters that responded
}

// full reports whether fewer than a majority of the voters have free disk space. A voter that does
// not respond does not count as full.
func (d VoterDisks) full() bool {
	fullCount := 0
	if d.Self.Full {
		fullCount++
	}
	for _, l := range d.Others {
		if l.Full {
			fullCount++
		}
	}
	return d.Voters-fullCount < d.Voters/2+1
}

// BlockingQuorum returns the IDs of the voters with full disks, if they explain a missing quorum: a
// majority responds, but too few of those have free space. self is this node's ID if it is a voter,
// and otherwise "".
func (d VoterDisks) BlockingQuorum(self string) (full []string) {
	responding := len(d.Others)
	if self != "" {
		responding++
		if d.Self.Full {
			full = append(full, self)
		}
	}
	for id, l := range d.Others {
		if l.Full {
			full = append(full, id)
		}
	}
	if majority := d.Voters/2 + 1; responding < majority || responding-len(full) >= majority {
		return nil
	}
	return full
}

// bestCandidate returns the voter that should lead instead of this node: the one with the fastest
// appends among those with free disk space, or "" if there is none. One under pressure is the last resort.
func (d VoterDisks) bestCandidate() string {
	relaxed := d.fastest(func(l wire.Load) bool { return !l.Full && l.Pressure == "" })
	return cmp.Or(relaxed, d.fastest(func(l wire.Load) bool { return !l.Full }))
}

// worstAppend returns the latency by which a candidate is judged, or 0 if it is unknown. Its typical
// latency is not enough: when all disks are busy, that of some voter is low by chance.
func worstAppend(l wire.Load) time.Duration { return max(l.Append, l.SlowestAppend) }

func (d VoterDisks) fastest(isEligible func(wire.Load) bool) (id string) {
	for other, l := range d.Others {
		latency, fastest := worstAppend(l), worstAppend(d.Others[id])
		isFaster := latency > 0 && (fastest == 0 || latency < fastest)
		if isEligible(l) && (id == "" || isFaster) {
			id = other
		}
	}
	return id
}

// worseOff reports whether this node is under pressure, and the best other voter is neither under
// pressure nor slow.
func (d VoterDisks) worseOff() bool {
	other, ok := d.Others[d.bestCandidate()]
	isSlower := other.Append >= slowAppend && other.Append >= slowFactor*d.Self.Append
	return d.Self.Pressure != "" && ok && other.Pressure == "" && !isSlower
}

// slow reports whether the best other voter is clearly faster than this node.
func (d VoterDisks) slow() bool {
	other := worstAppend(d.Others[d.bestCandidate()])
	if d.Others[d.bestCandidate()].Pressure != "" { // it would hand the leadership back
		return false
	}
	return d.Self.Append >= slowAppend && other > 0 && d.Self.Append >= slowFactor*other
}

// slowTracker counts the consecutive checks in which the leader was slow.
type slowTracker struct {
	appends uint64
	checks  int
}

// observe records another check and reports whether the leader has been slow for long enough.
func (s *slowTracker) observe(d VoterDisks) bool {
	if d.Appends != s.appends {
		s.appends = d.Appends
		s.checks += 1 + int(d.Self.Append/time.Second)
		if !d.slow() {
			s.checks = 0
		}
	}
	return s.checks >= slowChecks
}

// diskMonitor refuses new runs while too few voters have free disk space. It transfers leadership
// to another voter if this node's disk is full, or if it is slow or under pressure and the other voter
// is not.
type diskMonitor struct {
	*leader
	lastTransfer time.Time
	slow         slowTracker
	worseOff     int // consecutive checks
	checks       int
}

func (w *diskMonitor) check() {
	d := w.Disks(w.ctx)
	full := d.full()
	switch wasFull := w.diskFull.Swap(full); {
	case full && !wasFull:
		w.Log.Warn("too few voters have free disk space: refusing new runs")
	case wasFull && !full:
		w.Log.Info("enough voters have free disk space again: accepting new runs")
	}
	persistentlySlow, target := w.slow.observe(d), d.bestCandidate()
	w.checks++
	if w.worseOff++; !d.worseOff() {
		w.worseOff = 0
	}
	if target == "" || time.Since(w.lastTransfer) < transferRetryDelay {
		return
	}
	switch {
	case d.Self.Full:
		w.Log.Warn("this node's disk is full: transferring leadership to another node", "to", target)
	case persistentlySlow:
		w.Log.Warn("this node's disk is slow: transferring leadership to another node", "to", target, "append", d.Self.Append, "append_there", worstAppend(d.Others[target]))
	case w.worseOff >= pressureChecks && w.checks >= settleChecks:
		w.Log.Warn("this node is under pressure: transferring leadership to another node", "to", target, "resource", d.Self.Pressure)
	default:
		return
	}
	w.lastTransfer = time.Now()
	if err := w.TransferLeadership(w.ctx, target); err != nil && w.ctx.Err() == nil {
		w.Log.Warn("leadership transfer failed", "error", err)
	}
}
