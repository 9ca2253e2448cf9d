package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

const (
	// faultsEvery is how often a node looks for faults around it. An answer may take half of that.
	faultsEvery = 10 * time.Second
	// clocksDiffer is how far a clock may be from those of the others. Machines that ask a time server differ by less than a second.
	clocksDiffer = 5 * time.Second
	// faultLasts is how long a node must be suspected or its peer port silent. A restart takes less time.
	faultLasts = 20 * time.Second
)

// Faults finds what is wrong with machines and their network while the mesh still works.
type Faults struct {
	*Table
	Peers *peers.Client

	mu   sync.Mutex           // guards list
	list []seen               // in the last look
	mute map[string]time.Time // nodes that do not answer, with the first time
}

// seen is a fault with the time when it was first seen.
type seen struct {
	wire.Fault
	since time.Time
}

// List gives the faults that this node sees.
func (f *Faults) List() (faults []wire.Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.list {
		s.For = time.Since(s.since)
		faults = append(faults, s.Fault)
	}
	return faults
}

// Run looks again and again.
func (f *Faults) Run(ctx context.Context) {
	for clock.Pause(ctx, faultsEvery) {
		f.look(ctx)
	}
}

// answer is what a look learns of another node.
type answer struct {
	gossip.Member
	here  bool
	ahead time.Duration // of its clock
	zones string        // the version of its time zone rules
}

func (f *Faults) look(ctx context.Context) {
	timezones.Refresh() // the system's package may have been updated
	answers := f.ask(ctx)
	found := slices.Concat(f.silent(f.Name(f.Self), answers, time.Now()), blockedUDP(answers, time.Now()), wrongClocks(f.Name(f.Self), f.Self, answers), sameNames(f.Gossip.Members()), f.missing(), f.wrongTime(time.Now()))
	found = append(found, oldTimeZones(append(answers, answer{Member: gossip.Member{ID: f.Self, Name: f.Name(f.Self)}, zones: timezones.Version()}))...)
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []seen
	for _, fault := range found {
		s := seen{fault, time.Now()}
		if k := slices.IndexFunc(f.list, func(before seen) bool { return before.Same(fault) }); k >= 0 {
			s.since = f.list[k].since
		}
		list = append(list, s)
	}
	f.list = list
}

// ask asks all nodes that gossip sees for an answer on their peer port.
func (f *Faults) ask(ctx context.Context) []answer {
	ctx, cancel := context.WithTimeout(ctx, faultsEvery/2)
	defer cancel()
	var answers []answer
	for _, m := range f.Gossip.Members() {
		if !m.Self && m.State != gossip.Gone {
			answers = append(answers, answer{Member: m})
		}
	}
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() {
			a, began := &answers[i], time.Now()
			load, err := LoadOf(ctx, f.Peers, a.ID)
			took := time.Since(began)
			a.zones = load.TimeZones
			if a.here = err == nil; a.here && load.Wall != 0 {
				a.ahead = time.UnixMilli(load.Wall).Sub(began.Add(took / 2))
			}
		})
	}
	wg.Wait()
	return answers
}

// silent finds nodes that gossip can reach and this node cannot.
func (f *Faults) silent(name string, answers []answer, now time.Time) (found []wire.Fault) {
	mute := map[string]time.Time{}
	for _, a := range answers {
		if a.here || a.State != gossip.Alive {
			continue
		}
		mute[a.ID] = now
		if since, known := f.mute[a.ID]; known {
			mute[a.ID] = since
		}
		if now.Sub(mute[a.ID]) >= faultLasts {
			found = append(found, wire.Fault{Kind: "peer port", Node: a.ID, Name: a.Name,
				Text: fmt.Sprintf("%s gets no answer from %s at %s: let TCP through to that port", name, a.Name, a.PeerAddr)})
		}
	}
	f.mute = mute
	return found
}

// blockedUDP finds nodes that answer, though gossip has suspected them for long.
func blockedUDP(answers []answer, now time.Time) (found []wire.Fault) {
	for _, a := range answers {
		if a.here && a.State == gossip.Suspect && now.Sub(a.Since) >= faultLasts {
			found = append(found, wire.Fault{Kind: "UDP", Node: a.ID, Name: a.Name,
				Text: fmt.Sprintf("%s answers, but not by UDP: let UDP through to %s, and from there to the other nodes", a.Name, a.GossipAddr)})
		}
	}
	return found
}

// wrongClocks finds nodes whose clocks are far from that of most nodes.
func wrongClocks(name, self string, answers []answer) (found []wire.Fault) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return !a.here })
	answers = append(answers, answer{Member: gossip.Member{ID: self, Name: name}})
	slices.SortFunc(answers, func(a, b answer) int { return strings.Compare(a.ID, b.ID) }) // so that all nodes say the same
	var clocks []time.Duration
	for _, a := range answers {
		clocks = append(clocks, a.ahead)
	}
	slices.Sort(clocks)
	if len(answers) == 2 {
		if apart := clocks[1] - clocks[0]; apart > clocksDiffer {
			return []wire.Fault{{Kind: "clock", Node: answers[0].ID, Name: answers[0].Name,
				Text: fmt.Sprintf("the clocks of %s and %s differ by %s: let both ask a time server", answers[0].Name, answers[1].Name, roughly(apart))}}
		}
		return nil
	}
	middle := clocks[len(clocks)/2]
	for _, a := range answers {
		if apart := a.ahead - middle; apart.Abs() > clocksDiffer {
			word := "ahead of"
			if apart < 0 {
				word = "behind"
			}
			found = append(found, wire.Fault{Kind: "clock", Node: a.ID, Name: a.Name,
				Text: fmt.Sprintf("the clock of %s is %s %s those of most nodes: let that machine ask a time server", a.Name, roughly(apart.Abs()), word)})
		}
	}
	return found
}

// oldTimeZones finds nodes with older time zone rules than another node. The leader's rules decide
// when schedules are due, so these times could change with the leader.
func oldTimeZones(nodes []answer) (found []wire.Fault) {
	newest := nodes[0]
	for _, n := range nodes {
		if timezones.Newer(n.zones, newest.zones) {
			newest = n
		}
	}
	for _, n := range nodes {
		if n.zones != "" && n.zones != newest.zones {
			found = append(found, wire.Fault{Kind: "time zones", Node: n.ID, Name: n.Name,
				Text: fmt.Sprintf("%s has the time zone rules %s, but %s has %s, so they may disagree on when a schedule is due: update the package tzdata or coflux-node on %[1]s",
					n.Name, n.zones, newest.Name, newest.zones)})
		}
	}
	return found
}

// wrongTime finds that log time is ahead, because the clocks of the machines were.
func (f *Faults) wrongTime(now time.Time) []wire.Fault {
	leader, _, _ := f.Host.Leader()
	ahead := time.UnixMilli(f.Store.View().Time()).Sub(now)
	if leader == "" || ahead < time.Minute {
		return nil
	}
	return []wire.Fault{{Kind: "time", Node: leader, Name: f.Name(leader),
		Text: fmt.Sprintf("the time of the mesh is %s ahead of %s: it is set right a few minutes after the clocks of most voters are", roughly(ahead), f.Name(f.Self))}}
}

// roughly rounds a duration to what matters of it.
func roughly(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d seconds", int(d.Round(time.Second).Seconds()))
	case d < 100*time.Minute:
		return fmt.Sprintf("%d minutes", int(d.Round(time.Minute).Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d hours", int(d.Round(time.Hour).Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24+0.5))
}

// sameNames finds live nodes that people cannot tell apart.
func sameNames(members []gossip.Member) (found []wire.Fault) {
	ids := map[string][]string{}
	for _, m := range members {
		if m.State != gossip.Gone {
			ids[m.Name] = append(ids[m.Name], m.ID)
		}
	}
	for name, of := range ids {
		if len(of) < 2 {
			continue
		}
		slices.Sort(of)
		found = append(found, wire.Fault{Kind: "name", Node: of[0], Name: name,
			Text: fmt.Sprintf("%d nodes are named %s (%s), and what requires node:%[2]s runs on any of them: give each a name of its own with --name", len(of), name, strings.Join(of, ", "))})
	}
	slices.SortFunc(found, func(a, b wire.Fault) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// missing finds addresses of --join that lead to no node.
func (f *Faults) missing() (found []wire.Fault) {
	for _, address := range f.Gossip.Unanswered() {
		found = append(found, wire.Fault{Kind: "join " + address, Node: f.Self, Name: f.Name(f.Self),
			Text: fmt.Sprintf("%s was started with --join %s, where no node answers: if that machine is gone for good, name another one there", f.Name(f.Self), address)})
	}
	return found
}
