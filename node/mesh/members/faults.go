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
	// faultCheckInterval is how often a node checks for faults. Other nodes have half of that time
	// to respond.
	faultCheckInterval = 10 * time.Second
	// maxClockSkew is the maximum difference between a node's clock and the other nodes' clocks.
	// Machines that use a time server differ by less than a second.
	maxClockSkew = 5 * time.Second
	// faultGracePeriod is how long a node must be suspected, or its peer port unresponsive, before
	// a fault is reported. A restart takes less time.
	faultGracePeriod = 20 * time.Second
)

// Faults detects problems with machines and their network while the mesh still works.
type Faults struct {
	*Table
	Peers *peers.Client

	mu                sync.Mutex           // guards list
	list              []observedFault      // found by the last check
	unresponsiveSince map[string]time.Time // by node ID
}

// observedFault is a fault and the time when it was first observed.
type observedFault struct {
	wire.Fault
	since time.Time
}

// List returns the faults that this node has detected.
func (f *Faults) List() (faults []wire.Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fault := range f.list {
		fault.For = time.Since(fault.since)
		faults = append(faults, fault.Fault)
	}
	return faults
}

// Run checks for faults periodically until ctx is done.
func (f *Faults) Run(ctx context.Context) {
	for clock.Sleep(ctx, faultCheckInterval) {
		f.check(ctx)
	}
}

// probeResult is the result of probing another node.
type probeResult struct {
	gossip.Member
	responded   bool
	clockOffset time.Duration // positive if its clock is ahead
	tzVersion   string        // the version of its time zone rules
}

func (f *Faults) check(ctx context.Context) {
	timezones.Refresh() // the system's package may have been updated
	results := f.probe(ctx)
	found := slices.Concat(f.unreachablePeers(f.Name(f.Self), results, time.Now()), blockedUDP(results, time.Now()), skewedClocks(f.Name(f.Self), f.Self, results), duplicateNames(f.Gossip.Members()), f.deadJoinAddresses(), f.logTimeAhead(time.Now()))
	found = append(found, oldTimeZones(append(results, probeResult{Member: gossip.Member{ID: f.Self, Name: f.Name(f.Self)}, tzVersion: timezones.Version()}))...)
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []observedFault
	for _, fault := range found {
		observed := observedFault{fault, time.Now()}
		if k := slices.IndexFunc(f.list, func(previous observedFault) bool { return previous.Same(fault) }); k >= 0 {
			observed.since = f.list[k].since
		}
		list = append(list, observed)
	}
	f.list = list
}

// probe sends a request to the peer port of every other node that gossip lists as present.
func (f *Faults) probe(ctx context.Context) []probeResult {
	ctx, cancel := context.WithTimeout(ctx, faultCheckInterval/2)
	defer cancel()
	var results []probeResult
	for _, m := range f.Gossip.Members() {
		if !m.Self && m.State != gossip.Gone {
			results = append(results, probeResult{Member: m})
		}
	}
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() {
			result, start := &results[i], time.Now()
			load, err := FetchLoad(ctx, f.Peers, result.ID)
			roundTrip := time.Since(start)
			result.tzVersion = load.TimeZones
			if result.responded = err == nil; result.responded && load.Wall != 0 {
				result.clockOffset = time.UnixMilli(load.Wall).Sub(start.Add(roundTrip / 2))
			}
		})
	}
	wg.Wait()
	return results
}

// unreachablePeers returns faults for nodes that gossip can reach but this node cannot.
func (f *Faults) unreachablePeers(name string, results []probeResult, now time.Time) (found []wire.Fault) {
	unresponsive := map[string]time.Time{}
	for _, result := range results {
		if result.responded || result.State != gossip.Alive {
			continue
		}
		unresponsive[result.ID] = now
		if since, known := f.unresponsiveSince[result.ID]; known {
			unresponsive[result.ID] = since
		}
		if now.Sub(unresponsive[result.ID]) >= faultGracePeriod {
			found = append(found, wire.Fault{Kind: "peer port", Node: result.ID, Name: result.Name,
				Text: fmt.Sprintf("%s gets no response from %s at %s: allow TCP traffic to that port", name, result.Name, result.PeerAddr)})
		}
	}
	f.unresponsiveSince = unresponsive
	return found
}

// blockedUDP returns faults for nodes that respond although gossip has suspected them for a long
// time.
func blockedUDP(results []probeResult, now time.Time) (found []wire.Fault) {
	for _, result := range results {
		if result.responded && result.State == gossip.Suspect && now.Sub(result.Since) >= faultGracePeriod {
			found = append(found, wire.Fault{Kind: "UDP", Node: result.ID, Name: result.Name,
				Text: fmt.Sprintf("%s responds, but not over UDP: allow UDP traffic to %s, and from that node to the other nodes", result.Name, result.GossipAddr)})
		}
	}
	return found
}

// skewedClocks returns faults for nodes whose clocks differ too much from the clocks of most nodes.
func skewedClocks(name, self string, results []probeResult) (found []wire.Fault) {
	results = slices.DeleteFunc(slices.Clone(results), func(a probeResult) bool { return !a.responded })
	results = append(results, probeResult{Member: gossip.Member{ID: self, Name: name}})
	slices.SortFunc(results, func(a, b probeResult) int { return strings.Compare(a.ID, b.ID) }) // so that all nodes report the same faults
	var offsets []time.Duration
	for _, result := range results {
		offsets = append(offsets, result.clockOffset)
	}
	slices.Sort(offsets)
	if len(results) == 2 {
		if skew := offsets[1] - offsets[0]; skew > maxClockSkew {
			return []wire.Fault{{Kind: "clock", Node: results[0].ID, Name: results[0].Name,
				Text: fmt.Sprintf("the clocks of %s and %s differ by %s: synchronize both with a time server", results[0].Name, results[1].Name, formatApproxDuration(skew))}}
		}
		return nil
	}
	median := offsets[len(offsets)/2]
	for _, result := range results {
		if skew := result.clockOffset - median; skew.Abs() > maxClockSkew {
			direction := "ahead of"
			if skew < 0 {
				direction = "behind"
			}
			found = append(found, wire.Fault{Kind: "clock", Node: result.ID, Name: result.Name,
				Text: fmt.Sprintf("the clock of %s is %s %s most other nodes: synchronize that machine with a time server", result.Name, formatApproxDuration(skew.Abs()), direction)})
		}
	}
	return found
}

// oldTimeZones returns faults for nodes with older time zone rules than another node. The leader's
// rules determine the schedules' due times, so those could shift after a leader change.
func oldTimeZones(nodes []probeResult) (found []wire.Fault) {
	newest := nodes[0]
	for _, n := range nodes {
		if timezones.Newer(n.tzVersion, newest.tzVersion) {
			newest = n
		}
	}
	for _, n := range nodes {
		if n.tzVersion != "" && n.tzVersion != newest.tzVersion {
			found = append(found, wire.Fault{Kind: "time zones", Node: n.ID, Name: n.Name,
				Text: fmt.Sprintf("%s has time zone rules %s, but %s has %s, so they may disagree on when a schedule is due: update the tzdata package or coflux-node on %[1]s",
					n.Name, n.tzVersion, newest.Name, newest.tzVersion)})
		}
	}
	return found
}

// logTimeAhead returns a fault if log time is ahead of this node's clock, which happens if the
// machines' clocks were previously ahead.
func (f *Faults) logTimeAhead(now time.Time) []wire.Fault {
	leader, _, _ := f.Host.Leader()
	skew := time.UnixMilli(f.Store.View().Time()).Sub(now)
	if leader == "" || skew < time.Minute {
		return nil
	}
	return []wire.Fault{{Kind: "time", Node: leader, Name: f.Name(leader),
		Text: fmt.Sprintf("mesh time is %s ahead of %s: it is corrected a few minutes after the clocks of most voters are corrected", formatApproxDuration(skew), f.Name(f.Self))}}
}

// formatApproxDuration formats d, rounded to whole seconds, minutes, hours or days.
func formatApproxDuration(d time.Duration) string {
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

// duplicateNames returns faults for live nodes that share a name.
func duplicateNames(members []gossip.Member) (found []wire.Fault) {
	ids := map[string][]string{}
	for _, m := range members {
		if m.State != gossip.Gone {
			ids[m.Name] = append(ids[m.Name], m.ID)
		}
	}
	for name, nodeIDs := range ids {
		if len(nodeIDs) < 2 {
			continue
		}
		slices.Sort(nodeIDs)
		found = append(found, wire.Fault{Kind: "name", Node: nodeIDs[0], Name: name,
			Text: fmt.Sprintf("%d nodes are named %s (%s), so work that requires node:%[2]s can run on any of them: use --name to make the names unique", len(nodeIDs), name, strings.Join(nodeIDs, ", "))})
	}
	slices.SortFunc(found, func(a, b wire.Fault) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// deadJoinAddresses returns faults for --join addresses at which no node responds.
func (f *Faults) deadJoinAddresses() (found []wire.Fault) {
	for _, address := range f.Gossip.UnresponsivePeers() {
		found = append(found, wire.Fault{Kind: "join " + address, Node: f.Self, Name: f.Name(f.Self),
			Text: fmt.Sprintf("%s was started with --join %s, but no node responds there: if that machine is permanently gone, replace it in --join", f.Name(f.Self), address)})
	}
	return found
}
