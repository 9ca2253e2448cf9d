//go:build e2e

package replay

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
)

// provider serves the gateway to one order of TestLedgerOfShop. It has its own loopback address, so that it
// can refuse connections without affecting other orders.
type provider struct {
	t       *testing.T
	address string
	handler http.Handler

	mu      sync.Mutex
	server  *http.Server
	outages int // in progress
	wg      sync.WaitGroup
}

// startProvider listens where provider_url in shop_clients.py expects it.
func startProvider(t *testing.T, seed, port int, handler http.Handler) *provider {
	p := &provider{t: t, address: fmt.Sprintf("127.1.%d.%d:%d", seed/250%250, seed%250+1, port), handler: handler}
	p.listen()
	t.Cleanup(func() {
		p.wg.Wait()
		p.server.Close()
	})
	return p
}

func (p *provider) listen() {
	listener, err := net.Listen("tcp", p.address)
	if err != nil {
		p.t.Errorf("start the provider: %v", err)
		return
	}
	p.server = &http.Server{Handler: p.handler}
	go p.server.Serve(listener)
}

// crash closes all connections, and refuses new ones until wait, which runs in the background, returns.
func (p *provider) crash(wait func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outages++
	p.server.Close()
	p.wg.Go(func() {
		wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.outages--
		if p.outages == 0 {
			p.listen()
		}
	})
}
