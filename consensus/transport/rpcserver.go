package transport

import (
	"bufio"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// RPCServer serves RPCs from other nodes.
type RPCServer struct {
	listener net.Listener
	logger   hclog.Logger
	handler  func(from string, request []byte) (response any, err error)
	wg       sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	conns  map[net.Conn]struct{}
	closed bool
}

// ServeRPC serves the RPCs that arrive at the peer port until the RPCServer is stopped. from is the
// calling node, as identified by its certificate. If handler returns an error, the connection is
// closed.
func (m *Mux) ServeRPC(handler func(from string, request []byte) (response any, err error)) *RPCServer {
	s := &RPCServer{listener: m.subs[protoRPC], logger: m.logger, handler: handler, conns: map[net.Conn]struct{}{}}
	s.wg.Go(s.accept)
	return s
}

func (s *RPCServer) accept() {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			return
		}
		s.mu.Lock()
		if s.closed {
			c.Close()
		} else {
			s.conns[c] = struct{}{}
			s.wg.Go(func() { s.serve(c) })
		}
		s.mu.Unlock()
	}
}

// Stop closes the connections and waits for their goroutines to exit.
func (s *RPCServer) Stop() {
	s.mu.Lock()
	s.closed = true
	for c := range s.conns {
		c.Close()
	}
	s.mu.Unlock()
	s.listener.Close()
	s.wg.Wait()
}

func (s *RPCServer) serve(c net.Conn) {
	defer func() {
		c.Close()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	}()
	r := bufio.NewReader(c)
	for {
		seq, request, err := readNumbered(r)
		if err != nil {
			return
		}
		response, err := s.handler(Caller(c), request)
		if err != nil {
			return
		}
		c.SetWriteDeadline(time.Now().Add(5 * time.Second))
		if err := writeNumbered(c, seq, response); err != nil {
			s.logger.Debug("failed to send an RPC response", "error", err)
			return
		}
	}
}
