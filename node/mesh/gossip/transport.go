package gossip

import (
	"context"
	"fmt"
	"log"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// transport wraps memberlist's transport with dials that are cancelled when gossip stops.
type transport struct {
	*memberlist.NetTransport
	ctx       context.Context // cancelled by Stop, which a dial cannot detect otherwise
	streams   chan net.Conn   // incoming streams
	onJoining func(net.Conn)  // see Config.OnJoining
	down      chan struct{}   // closed by Shutdown
	once      sync.Once       // closes down
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

func (t *transport) DialTimeout(addr string, d time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: d}
	return dialer.DialContext(t.ctx, "tcp", addr)
}

func (t *transport) DialAddressTimeout(a memberlist.Address, d time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, d)
}

// memberlistConfig builds memberlist's configuration. startCtx bounds name resolution, and runCtx
// bounds the lifetime of connections.
func (g *Gossip) memberlistConfig(startCtx, runCtx context.Context) (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = g.cfg.NodeID, g.cfg.Label
	c.BindAddr, c.BindPort = g.cfg.BindAddr, g.cfg.BindPort
	c.ProbeInterval, c.ProbeTimeout = 200*time.Millisecond, 100*time.Millisecond
	c.SuspicionMult = 3
	// A node sends each update RetransmitMult times, which includes the copies on pings and acks.
	// These values leave enough for one round to every peer in a mesh of five. With the defaults, 3
	// and 4, a node sometimes misses an update until the next push/pull.
	c.GossipNodes, c.RetransmitMult = 4, 6
	c.GossipInterval = 100 * time.Millisecond // at 200 ms, the probe interval, some updates reach a node only with the next push/pull
	c.EnableCompression = false               // packets are small, and each one would take 50 kB of memory
	c.PushPullInterval = 10 * time.Second
	c.TCPTimeout = 5 * time.Second
	c.DeadNodeReclaimTime = reclaimAfter
	c.Keyring = g.keyring
	c.Logger = log.New(g.memberLog, "", 0)
	d := delegate{g}
	c.Delegate, c.Events, c.Conflict, c.Ping = d, d, d, d
	c.DisableTcpPingsForNode = g.onProbeTimeout
	if err := g.setAdvertise(startCtx, c); err != nil {
		return nil, err
	}
	if c.Transport = g.cfg.Transport; c.Transport != nil {
		return c, nil
	}
	nt, err := listen(c)
	if err != nil {
		return nil, err
	}
	t := &transport{NetTransport: nt, ctx: runCtx, streams: make(chan net.Conn), onJoining: g.cfg.OnJoining, down: make(chan struct{})}
	g.wg.Go(t.acceptLoop)
	c.Transport = t
	c.BindPort = nt.GetAutoBindPort()
	if c.AdvertisePort == 0 {
		c.AdvertisePort = c.BindPort
	}
	return c, nil
}

func (g *Gossip) setAdvertise(ctx context.Context, c *memberlist.Config) error {
	c.AdvertiseAddr, c.AdvertisePort = g.cfg.AdvertiseAddr, g.cfg.AdvertisePort
	if c.AdvertisePort == 0 {
		c.AdvertisePort = g.cfg.BindPort
	}
	if c.AdvertiseAddr == "" || net.ParseIP(c.AdvertiseAddr) != nil {
		return nil
	}
	ips, err := g.lookup(ctx, c.AdvertiseAddr)
	if err != nil {
		return fmt.Errorf("cannot resolve the advertised name %q; check --advertise: %w", c.AdvertiseAddr, err)
	}
	c.AdvertiseAddr = ips[0]
	return nil
}

// listen binds the same port number for UDP and TCP. With port 0, the port that the kernel picks
// for TCP may be in use for UDP, so it retries.
func listen(c *memberlist.Config) (*memberlist.NetTransport, error) {
	addr := net.JoinHostPort(c.BindAddr, strconv.Itoa(c.BindPort))
	if net.ParseIP(c.BindAddr) == nil {
		return nil, fmt.Errorf("gossip cannot listen on %s: %q is not an IP address, check --bind", addr, c.BindAddr)
	}
	tries := 1
	if c.BindPort == 0 {
		tries = 10
	}
	var err error
	for range tries {
		var nt *memberlist.NetTransport
		nt, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{c.BindAddr}, BindPort: c.BindPort, Logger: c.Logger,
		})
		if err == nil {
			return nt, nil
		}
	}
	return nil, fmt.Errorf("gossip cannot listen on %s: choose a different address or port with --bind or --gossip-port: %w", addr, err)
}
