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

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/go-hclog"
)

// A node that has found no other node asks again after joinFirst, and later after up to joinMax. A node that has found some calls on the address of a
// missing member every lostEvery, because after a partition each side has forgotten the other, and only a new join heals it.
const (
	joinFirst = 200 * time.Millisecond
	joinMax   = 5 * time.Second
	lostEvery = 3 * time.Second // a new mesh is created only after twice that: see node/create.go
	// For the first minute a node looks for lost members more often: when several start again at once they may find each other
	// and not those that went on.
	lostEarly, early = time.Second, time.Minute
)

// joinLoop asks the configured peers until one of them answers, and again whenever this node is alone. After that it calls
// on one address at a time where a member is missing, for as long as the node runs.
func (g *Gossip) joinLoop(ctx context.Context) {
	defer g.wg.Done()
	wait := backoff.NewExponentialBackOff()
	wait.InitialInterval, wait.MaxInterval = joinFirst, joinMax
	answered, turn := false, 0
	began := time.Now()
	var told time.Time // when it was last said that no node answers
	for {
		pause := lostEvery
		if time.Since(began) < early {
			pause = lostEarly
		}
		if !answered || g.alone() {
			err := g.join(ctx, slices.Concat(g.cfg.Join, g.lost()))
			answered = err == nil
			switch {
			case answered:
				wait.Reset()
			case errors.Is(err, errOtherSecret) && g.cfg.OnRefused != nil:
				pause = joinMax
				g.cfg.OnRefused(err)
			default:
				pause = wait.NextBackOff()
				level, often := hclog.Info, time.Duration(0)
				if errors.Is(err, errOwn) || errors.Is(err, errOtherPort) { // waiting does not help
					level = hclog.Warn
				} else if time.Since(began) > early {
					level, often = hclog.Warn, time.Minute
				}
				if time.Since(told) < often {
					break
				}
				told = time.Now()
				g.log.Log(level, "no other node answers yet", "next_try_in", pause.Round(time.Millisecond), "reason", strings.ReplaceAll(err.Error(), "\n", "; "))
			}
		} else if peers := append(g.unmet(), g.lost()...); len(peers) > 0 {
			turn++
			peer, before := peers[turn%len(peers)], len(g.Alive())
			if err := g.join(ctx, []string{peer}); err == nil && len(g.Alive()) > before {
				g.log.Info("found a missing member", "address", peer)
			}
		}
		if !g.rest(ctx, pause) {
			return
		}
	}
}

// rest waits, but ends early when this node is alone. It returns false if the node stops.
func (g *Gossip) rest(ctx context.Context, pause time.Duration) bool {
	changed, cancel := g.Subscribe()
	defer cancel()
	was := g.alone()
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-changed:
			if !was && g.alone() {
				return true
			}
		}
	}
}

func (g *Gossip) alone() bool { return len(g.Alive()) <= 1 }

// unmet lists the configured peers at whose address no member is. Names are among them always: they may lead to others by now.
func (g *Gossip) unmet() []string {
	here := g.here()
	return slices.DeleteFunc(slices.Clone(g.cfg.Join), func(peer string) bool { return here[peer] })
}

// here are the gossip addresses of the members that are not gone.
func (g *Gossip) here() map[string]bool {
	out := map[string]bool{}
	for _, m := range g.Members() {
		if m.State != Gone {
			out[m.GossipAddr] = true
		}
	}
	return out
}

// lost lists the gossip addresses of members that are gone, and those of an earlier start at which no member was seen yet.
func (g *Gossip) lost() []string {
	var out []string
	here := map[string]bool{}
	for _, m := range g.Members() {
		here[m.GossipAddr] = true
		if m.State == Gone {
			out = append(out, m.GossipAddr)
		}
	}
	for _, addr := range g.cfg.Known {
		if !here[addr] {
			out = append(out, addr)
		}
	}
	return out
}

// join calls on the peers that are no members until one answers. It also succeeds if there are none.
func (g *Gossip) join(ctx context.Context, peers []string) error {
	if len(peers) == 0 {
		return nil
	}
	here := g.here()
	var errs []error
	others := 0
	for _, peer := range peers {
		addrs, err := g.resolve(ctx, peer)
		if err != nil {
			errs = append(errs, err)
		}
		g.noteJoin(peer, addrs)
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		for _, addr := range addrs {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if here[addr] {
				continue
			}
			others++
			n, err := g.ml.Join([]string{addr})
			if err != nil {
				errs = append(errs, joinError(peer, err))
			} else if n > 0 && !g.alone() {
				return nil
			}
		}
	}
	if !g.alone() {
		return nil // the other addresses are tried one at a time
	}
	if len(errs) == 0 && others == 0 {
		return errOwn
	}
	if len(errs) == 0 {
		return errors.New("no other node was found at the addresses to join")
	}
	return errors.Join(errs...)
}

// noteJoin remembers since when an address of Join has led to no member, not even to one that is gone.
func (g *Gossip) noteJoin(peer string, addrs []string) {
	if !slices.Contains(g.cfg.Join, peer) {
		return
	}
	known := slices.ContainsFunc(addrs, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return net.ParseIP(host).IsLoopback() || slices.ContainsFunc(g.Members(), func(m Member) bool { return m.GossipAddr == addr })
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	if known { // Debian gives a machine's own name an address on loopback
		delete(g.vacant, peer)
	} else if g.vacant[peer].IsZero() {
		g.vacant[peer] = time.Now()
	}
}

// Unanswered lists the addresses of Join at which no node has been for a minute.
func (g *Gossip) Unanswered() (peers []string) {
	unmet := g.unmet()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, peer := range unmet {
		if since := g.vacant[peer]; !since.IsZero() && time.Since(since) > early {
			peers = append(peers, peer)
		}
	}
	return peers
}

var (
	errOtherSecret = errors.New("its secret is not the one of this node")
	errOtherPort   = errors.New("what listens there does not speak with nodes that join: give --join the --gossip-port of a node, which is 7946 if it was not set")
	errOwn         = errors.New("--join names only this node itself: give it the address and the --gossip-port of another one")
)

// joinError says why a node could not be joined. memberlist gives the reason as text only.
func joinError(peer string, err error) error {
	switch text := err.Error(); {
	case strings.Contains(text, "no installed keys could decrypt the message"):
		err = errOtherSecret
	case strings.Contains(text, "remote state is not encrypted"), strings.Contains(text, "connection reset by peer"), strings.HasSuffix(text, "EOF"):
		err = errOtherPort
	}
	// It comes as a list of one, on several lines.
	if list, ok := err.(interface{ WrappedErrors() []error }); ok && len(list.WrappedErrors()) == 1 {
		err = list.WrappedErrors()[0]
	}
	return fmt.Errorf("cannot join the mesh at %s: %w", peer, err)
}

func (g *Gossip) resolve(ctx context.Context, peer string) ([]string, error) {
	host, port, err := net.SplitHostPort(peer)
	if err != nil {
		return nil, fmt.Errorf("cannot join %q: write it as host:port: %w", peer, err)
	}
	if net.ParseIP(host) != nil {
		return []string{peer}, nil
	}
	ips, err := g.lookup(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("cannot join %s: the name has no address now: %w", peer, err)
	}
	out := make([]string, 0, len(ips))
	for _, ip := range ips {
		out = append(out, net.JoinHostPort(ip, port))
	}
	return out, nil
}

// sync exchanges the whole state with one member, another one each time.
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
		g.log.Debug("a state sync failed, the next one may do better", "error", err)
	}
}
