package supervisor

import (
	"bufio"
	"io"
	"net"
	"strings"
	"time"
)

// DeathReport describes how to notify a peer, after the node's death, that none of the node's
// processes is alive. The supervisor dials, writes Data, and is done when a line of the reply
// begins with ReplyPrefix (any line if ReplyPrefix is empty). The bytes are opaque to the
// supervisor.
type DeathReport struct {
	Network     string `json:"network"` // tcp | unix
	Address     string `json:"address"`
	Data        []byte `json:"data"`
	ReplyPrefix string `json:"want,omitempty"`
}

// deliverDeathReport tries the peers in turn until one sends the expected reply or the timeout
// expires.
func deliverDeathReport(peers []DeathReport, timeout time.Duration) bool {
	if len(peers) == 0 {
		return false
	}
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		for _, p := range peers {
			if sendDeathReport(p) {
				return true
			}
		}
	}
	return false
}

func sendDeathReport(p DeathReport) bool {
	c, err := net.DialTimeout(p.Network, p.Address, 500*time.Millisecond)
	if err != nil {
		return false
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := c.Write(p.Data); err != nil {
		return false
	}
	line, err := bufio.NewReader(io.LimitReader(c, 4096)).ReadString('\n')
	if err != nil && (err != io.EOF || line == "") {
		return false
	}
	return strings.HasPrefix(line, p.ReplyPrefix)
}
