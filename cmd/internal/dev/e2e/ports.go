package e2e

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// Each test process takes its ports from a block of its own below the ephemeral range, because
// go test runs packages concurrently, and the ports of a killed node must stay free.
const firstPort, portBlocks, portsPerBlock = 10000, 11, 2000

var ports struct {
	sync.Mutex
	claim       net.Listener // on the first port of the block, until the process exits
	first, used int
}

// FreePorts returns the first of three consecutive free ports.
func FreePorts(t *testing.T) int {
	t.Helper()
	ports.Lock()
	defer ports.Unlock()
	if ports.claim == nil {
		claimPortBlock(t)
	}
	for range portsPerBlock / 3 {
		base := ports.first + 1 + 3*(ports.used%(portsPerBlock/3))
		ports.used++
		if isPortFree(base) && isPortFree(base+1) && isPortFree(base+2) {
			return base
		}
	}
	t.Fatal("no free ports on loopback")
	return 0
}

func claimPortBlock(t *testing.T) {
	t.Helper()
	for _, block := range rand.Perm(portBlocks) {
		first := firstPort + block*portsPerBlock
		if listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(first))); err == nil {
			ports.claim, ports.first = listener, first
			return
		}
	}
	t.Fatalf("all %d blocks of ports are in use: run fewer end-to-end test packages at once", portBlocks)
}

func isPortFree(port int) bool {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	_ = udp.Close()
	return true
}
