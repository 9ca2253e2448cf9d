package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
)

func withKey(b byte) func(*Config) {
	return func(c *Config) { c.SecretKeys = [][]byte{bytes.Repeat([]byte{b}, 32)} }
}

// A node with a different secret joins no mesh, and OnRefused reports the reason.
func TestDifferentSecretIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", withKey(1))
		for _, nonMember := range []struct {
			id   string
			edit func(*Config)
		}{{"b", withKey(2)}, {"c", func(*Config) {}}} {
			var refusal atomic.Value
			g := m.start(nonMember.id, func(c *Config) {
				nonMember.edit(c)
				c.OnRefused = func(err error) { refusal.Store(err.Error()) }
			})
			time.Sleep(10 * time.Second)
			if diff := cmp.Diff([]string{nonMember.id}, g.Alive()); diff != "" {
				t.Error(diff)
			}
			if got := fmt.Sprint(refusal.Load()); nonMember.id == "b" && !strings.Contains(got, "10.0.0.1:7946: its secret does not match this node's") {
				t.Errorf("%s got %s", nonMember.id, got)
			}
		}
		m.start("d", withKey(1))
		if got := m.nodes["a"].Alive(); !cmp.Equal(got, []string{"a", "d"}) {
			time.Sleep(2 * time.Second)
			if diff := cmp.Diff([]string{"a", "d"}, m.nodes["a"].Alive()); diff != "" {
				t.Error(diff)
			}
		}
	})
}

// A node with a wrong --join appears to be waiting for other nodes, so the log explains how to
// correct it.
func TestWrongJoinAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		g := m.start("a", withKey(1))
		if err := g.join(t.Context(), []string{"10.0.0.1:7946"}); !errors.Is(err, errOnlySelf) {
			t.Errorf("joining only its own address: %v", err)
		}
	})
	for message, want := range map[string]error{
		"failed to join x: remote state is not encrypted and encryption is configured": errWrongPort, // an HTTP server
		"read tcp: read: connection reset by peer":                                     errWrongPort, // a port that only accepts mesh members
		"failed to decrypt: no installed keys could decrypt the message":               errSecretMismatch,
		"dial tcp: connect: connection refused":                                        nil,
	} {
		err := joinError("x", errors.New(message))
		if errors.Is(err, errWrongPort) != (want == errWrongPort) || errors.Is(err, errSecretMismatch) != (want == errSecretMismatch) {
			t.Errorf("%s: got %v", message, err)
		}
	}
}

// TestKeyRotation rotates the keys of the members one after another. They stay connected
// throughout, and a node with the old key cannot join.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			m.start(id, withKey(1))
		}
		time.Sleep(5 * time.Second)
		old, next := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
		for _, keys := range [][][]byte{{old, next}, {next, old}, {next}} {
			for _, id := range ids {
				if err := m.nodes[id].UseKeys(keys); err != nil {
					t.Fatal(err)
				}
				for range 50 {
					time.Sleep(100 * time.Millisecond)
					for _, observer := range ids {
						if diff := cmp.Diff(ids, m.nodes[observer].Alive()); diff != "" {
							t.Fatalf("members seen by %s after %s switched to %v keys: %s", observer, id, len(keys), diff)
						}
					}
				}
			}
		}
		m.start("late", withKey(1))
		m.start("new", withKey(2))
		time.Sleep(10 * time.Second)
		if diff := cmp.Diff([]string{"a", "b", "c", "new"}, m.nodes["a"].Alive()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestForgedMessage sends a message that claims to be 2^62 bytes long, which once crashed the
// process.
func TestForgedMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", withKey(1))
		conn, err := m.h.port().DialTimeout("10.0.0.1:7946", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go func() {
			_ = memberlist.AddLabelHeaderToStream(conn, "mesh")
			_, _ = conn.Write(binary.BigEndian.AppendUint64([]byte("\x08\x81\xaaUserMsgLen\xcf"), 1<<62))
		}()
		_, _ = io.ReadAll(conn)
		m.start("b", withKey(1))
		m.waitAll(5*time.Second, "a new member", func(g *Gossip) bool { return len(g.Alive()) == 2 })
	})
}

// Any program can send garbage, which must not fill the disk with log lines.
func TestWarningsAreRateLimited(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	l := newMemberLog(hclog.New(&hclog.LoggerOptions{Output: &out}))
	for range 1000 {
		fmt.Fprintln(l, "[ERR] memberlist: garbage")
	}
	l.rollWindow(time.Now())
	if got := strings.Count(out.String(), "garbage"); got != maxWarnings {
		t.Errorf("%d lines", got)
	}
	l.rollWindow(time.Now().Add(2 * warningWindow))
	fmt.Fprintln(l, "[WARN] memberlist: more")
	if got := out.String(); !strings.Contains(got, "count=990") || !strings.Contains(got, "[WARN]  memberlist: more") {
		t.Error(got)
	}
}

// Streams from unauthenticated senders are dropped before they exhaust memory, and their bytes are
// no longer counted once they close.
func TestStreamsAreBounded(t *testing.T) {
	t.Parallel()
	var totalRead atomic.Int64
	totalRead.Store(maxBufferedBytes - 10)
	a, b := net.Pipe()
	defer b.Close()
	go func() { _, _ = b.Write(make([]byte, 20)) }()
	c := &countedConn{Conn: a, totalRead: &totalRead}
	buf := make([]byte, 8)
	if n, err := c.Read(buf); n != 8 || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := c.Read(buf); !errors.Is(err, errReceiveLimit) {
		t.Errorf("%v", err)
	}
	c.Close()
	c.Close()
	if got := totalRead.Load(); got != maxBufferedBytes-10 {
		t.Errorf("%d bytes are still counted", got-maxBufferedBytes+10)
	}
}
