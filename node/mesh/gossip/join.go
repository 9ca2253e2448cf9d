package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/hashicorp/go-hclog"
)

// A node that has found no other node retries with a backoff from minJoinBackoff to maxJoinBackoff.
// A node that has found peers probes the address of a missing member every lostProbeInterval,
// because after a partition each side has dropped the other, and only a new join heals the
// partition.
const (
	minJoinBackoff    = 200 * time.Millisecond
	maxJoinBackoff    = 5 * time.Second
	lostProbeInterval = 3 * time.Second // a new mesh is created only after two intervals; see members.Creator
	// During its first minute a node probes for lost members more often: when several nodes restart
	// at once, they may find each other but not the nodes that kept running.
	startupProbeInterval, startupPeriod = time.Second, time.Minute
)

// joinLoop contacts the configured peers until one of them responds, and again whenever this node
// is the only live member. After that it probes the addresses of missing members, one at a time,
// for as long as the node runs.
func (g *Gossip) joinLoop(ctx context.Context) {
	defer g.wg.Done()
	retryBackoff := backoff.NewExponentialBackOff()
	retryBackoff.InitialInterval, retryBackoff.MaxInterval = minJoinBackoff, maxJoinBackoff
	joined, round := false, 0
	started := time.Now()
	var lastLogged time.Time // when the lack of a response was last logged
	for {
		pause := lostProbeInterval
		if time.Since(started) < startupPeriod {
			pause = startupProbeInterval
		}
		if !joined || g.isIsolated() {
			err := g.join(ctx, slices.Concat(g.cfg.Join, g.lostAddrs()))
			joined = err == nil
			switch {
			case joined:
				retryBackoff.Reset()
			case errors.Is(err, errSecretMismatch) && g.cfg.OnRefused != nil:
				pause = maxJoinBackoff
				g.cfg.OnRefused(err)
			default:
				pause = retryBackoff.NextBackOff()
				level, logInterval := hclog.Info, time.Duration(0)
				if errors.Is(err, errOnlySelf) || errors.Is(err, errWrongPort) { // waiting does not help
					level = hclog.Warn
				} else if time.Since(started) > startupPeriod {
					level, logInterval = hclog.Warn, time.Minute
				}
				if time.Since(lastLogged) < logInterval {
					break
				}
				lastLogged = time.Now()
				g.log.Log(level, "no other node has responded yet", "next_try_in", pause.Round(time.Millisecond), "reason", strings.ReplaceAll(err.Error(), "\n", "; "))
			}
		} else if peers := append(g.missingPeers(), g.lostAddrs()...); len(peers) > 0 {
			round++
			peer, aliveBefore := peers[round%len(peers)], len(g.Alive())
			if err := g.join(ctx, []string{peer}); err == nil && len(g.Alive()) > aliveBefore {
				g.log.Info("found a missing member", "address", peer)
			}
		}
		if !g.sleep(ctx, pause) {
			return
		}
	}
}

// sleep waits for pause, but returns early if this node becomes isolated. It returns false if the
// node stops.
func (g *Gossip) sleep(ctx context.Context, pause time.Duration) bool {
	changed, cancel := g.Subscribe()
	defer cancel()
	wasIsolated := g.isIsolated()
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-changed:
			if !wasIsolated && g.isIsolated() {
				return true
			}
		}
	}
}

func (g *Gossip) isIsolated() bool { return len(g.Alive()) <= 1 }

// missingPeers lists the configured peers at whose address there is no member. Host names are
// always included, because they may resolve to other nodes by now.
func (g *Gossip) missingPeers() []string {
	live := g.liveAddrs()
	return slices.DeleteFunc(slices.Clone(g.cfg.Join), func(peer string) bool { return live[peer] })
}

// liveAddrs returns the gossip addresses of the members that are not gone.
func (g *Gossip) liveAddrs() map[string]bool {
	out := map[string]bool{}
	for _, m := range g.Members() {
		if m.State != Gone {
			out[m.GossipAddr] = true
		}
	}
	return out
}

// lostAddrs lists the gossip addresses of members that are gone, and the addresses from an earlier
// start at which no member has been seen yet.
func (g *Gossip) lostAddrs() []string {
	var out []string
	seen := map[string]bool{}
	for _, m := range g.Members() {
		seen[m.GossipAddr] = true
		if m.State == Gone {
			out = append(out, m.GossipAddr)
		}
	}
	for _, addr := range g.cfg.Known {
		if !seen[addr] {
			out = append(out, addr)
		}
	}
	return out
}

// join contacts the peers that are not members until one responds. It also succeeds if there are no
// peers.
func (g *Gossip) join(ctx context.Context, peers []string) error {
	if len(peers) == 0 {
		return nil
	}
	live := g.liveAddrs()
	var errs []error
	others := 0
	for _, peer := range peers {
		addrs, err := g.resolve(ctx, peer)
		if err != nil {
			errs = append(errs, err)
		}
		g.recordUnmatchedPeer(peer, addrs)
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		for _, addr := range addrs {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if live[addr] {
				continue
			}
			others++
			n, err := g.ml.Join([]string{addr})
			if err != nil {
				errs = append(errs, joinError(peer, err))
			} else if n > 0 && !g.isIsolated() {
				return nil
			}
		}
	}
	if !g.isIsolated() {
		return nil // the other addresses are tried one at a time
	}
	if len(errs) == 0 && others == 0 {
		return errOnlySelf
	}
	if len(errs) == 0 {
		return errors.New("no other node was found at the join addresses")
	}
	return errors.Join(errs...)
}

// recordUnmatchedPeer records the time at which a Join address first failed to match any member,
// including members that are gone.
func (g *Gossip) recordUnmatchedPeer(peer string, addrs []string) {
	if !slices.Contains(g.cfg.Join, peer) {
		return
	}
	known := slices.ContainsFunc(addrs, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return net.ParseIP(host).IsLoopback() || slices.ContainsFunc(g.Members(), func(m Member) bool { return m.GossipAddr == addr })
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	if known { // Debian maps a machine's own name to a loopback address
		delete(g.noNodeSince, peer)
	} else if g.noNodeSince[peer].IsZero() {
		g.noNodeSince[peer] = time.Now()
	}
}

// UnresponsivePeers lists the Join addresses at which no node has been found for a minute.
func (g *Gossip) UnresponsivePeers() (peers []string) {
	missing := g.missingPeers()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, peer := range missing {
		if since := g.noNodeSince[peer]; !since.IsZero() && time.Since(since) > startupPeriod {
			peers = append(peers, peer)
		}
	}
	return peers
}

var (
	errSecretMismatch = errors.New("its secret does not match this node's")
	errWrongPort      = errors.New("that address is not a gossip port: set --join to a node's --gossip-port, which defaults to 7946")
	errOnlySelf       = errors.New("--join points only to this node: set it to the address and --gossip-port of another node")
)

// joinError explains why a node could not be joined. memberlist provides the reason only as text.
func joinError(peer string, err error) error {
	switch text := err.Error(); {
	case strings.Contains(text, "no installed keys could decrypt the message"):
		err = errSecretMismatch
	case strings.Contains(text, "remote state is not encrypted"), strings.Contains(text, "connection reset by peer"), strings.HasSuffix(text, "EOF"):
		err = errWrongPort
	}
	// Unwrap the single-element error list, which prints on several lines.
	if list, ok := err.(interface{ WrappedErrors() []error }); ok && len(list.WrappedErrors()) == 1 {
		err = list.WrappedErrors()[0]
	}
	return fmt.Errorf("cannot join the mesh at %s: %w", peer, err)
}

func (g *Gossip) resolve(ctx context.Context, peer string) ([]string, error) {
	host, port, err := net.SplitHostPort(peer)
	if err != nil {
		return nil, fmt.Errorf("cannot join %q: use the form host:port: %w", peer, err)
	}
	if net.ParseIP(host) != nil {
		return []string{peer}, nil
	}
	ips, err := g.lookup(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("cannot join %s: the name does not currently resolve: %w", peer, err)
	}
	out := make([]string, 0, len(ips))
	for _, ip := range ips {
		out = append(out, net.JoinHostPort(ip, port))
	}
	return out, nil
}

// sync exchanges the full state with one randomly chosen member.
func (g *Gossip) sync(ctx context.Context) {
	var peers []string
	for _, m := range g.Members() {
		if m.State == Alive && !m.Self {
			peers = append(peers, m.GossipAddr)
		}
	}
	if len(peers) == 0 || ctx.Err() != nil {
		return
	}
	if _, err := g.ml.Join([]string{peers[rand.IntN(len(peers))]}); err != nil {
		g.log.Debug("state sync failed; will retry", "error", err)
	}
}
