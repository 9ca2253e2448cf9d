package transport

import (
	"bufio"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// RPCServer is the server for questions (RPCs) from other nodes.
type RPCServer struct {
	questions net.Listener
	logger    hclog.Logger
	reply     func(from string, question []byte) (answer any, err error)
	wg        sync.WaitGroup

	mu     sync.Mutex // guards the rest
	conns  map[net.Conn]struct{}
	closed bool
}

// ServeRPC serves the questions that arrive at the peer port until the RPCServer is stopped. from
// is the calling node, as identified by its certificate. If reply returns an error, the connection
// is closed.
func (m *Mux) ServeRPC(reply func(from string, question []byte) (answer any, err error)) *RPCServer {
	a := &RPCServer{questions: m.subs[protoQuestion], logger: m.logger, reply: reply, conns: map[net.Conn]struct{}{}}
	a.wg.Go(a.accept)
	return a
}

func (a *RPCServer) accept() {
	for {
		c, err := a.questions.Accept()
		if err != nil {
			return
		}
		a.mu.Lock()
		if a.closed {
			c.Close()
		} else {
			a.conns[c] = struct{}{}
			a.wg.Go(func() { a.serve(c) })
		}
		a.mu.Unlock()
	}
}

// Stop closes the connections and waits for their goroutines to exit.
func (a *RPCServer) Stop() {
	a.mu.Lock()
	a.closed = true
	for c := range a.conns {
		c.Close()
	}
	a.mu.Unlock()
	a.questions.Close()
	a.wg.Wait()
}

func (a *RPCServer) serve(c net.Conn) {
	defer func() {
		c.Close()
		a.mu.Lock()
		delete(a.conns, c)
		a.mu.Unlock()
	}()
	r := bufio.NewReader(c)
	for {
		seq, question, err := readNumbered(r)
		if err != nil {
			return
		}
		answer, err := a.reply(Caller(c), question)
		if err != nil {
			return
		}
		c.SetWriteDeadline(time.Now().Add(5 * time.Second))
		if err := writeNumbered(c, seq, answer); err != nil {
			a.logger.Debug("failed to send an RPC response", "error", err)
			return
		}
	}
}
