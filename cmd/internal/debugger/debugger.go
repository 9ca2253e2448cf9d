// Package debugger connects breakpoint() in the Python processes of local nodes to a terminal. The
// other end is pyexec/sdk/coflux/_runtime/_debugger.py.
//
// A process connects each time that it stops, and disconnects when it resumes. So processes take
// turns, and one can step over a call that reaches a breakpoint in another.
package debugger

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
)

// Server accepts the processes that have stopped in the debugger.
type Server struct {
	// Stops delivers a connection for each stop. Pass it to Serve.
	Stops <-chan net.Conn

	dir      string
	listener net.Listener
	closed   chan struct{}
}

// Listen starts a server on a socket that only this user can reach.
func Listen() (*Server, error) {
	dir, err := os.MkdirTemp("", "coflux-pdb-")
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
	if err != nil {
		_ = os.Remove(dir)
		return nil, err
	}
	stops := make(chan net.Conn)
	s := &Server{Stops: stops, dir: dir, listener: listener, closed: make(chan struct{})}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			select {
			case stops <- conn:
			case <-s.closed:
				_ = conn.Close()
			}
		}
	}()
	return s, nil
}

// Environment returns the variables that make breakpoint() connect to the server.
func (s *Server) Environment() []string {
	return []string{"PYTHONBREAKPOINT=coflux._runtime._debugger.set_trace", "COFLUX_DEBUGGER=" + s.listener.Addr().String()}
}

// Close stops the server, which makes the waiting processes quit. Call it once.
func (s *Server) Close() {
	close(s.closed)
	_ = s.listener.Close()
	_ = os.RemoveAll(s.dir)
}

// message is a line of JSON from the debugger.
type message struct {
	Output string
	Then   string // "read" a line of input, "resume" or "quit"
}

// Serve relays between a stopped process and the terminal, until the process resumes or exits, or
// ctx is done. It reports whether the user has quit the debugger.
//
// readLine must return when its context is done, which happens if the process exits at the prompt.
func Serve(ctx context.Context, conn net.Conn, out io.Writer, readLine func(context.Context) (string, error)) (quit bool) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	messages := make(chan message)
	go func() {
		defer close(messages)
		defer cancel()
		for decoder := json.NewDecoder(conn); ; {
			var m message
			if decoder.Decode(&m) != nil {
				return
			}
			select {
			case messages <- m:
			case <-ctx.Done():
				return
			}
		}
	}()
	for m := range messages {
		_, _ = io.WriteString(out, m.Output)
		if m.Then != "read" {
			return m.Then == "quit"
		}
		line, err := readLine(ctx)
		if err != nil {
			_, _ = io.WriteString(out, "\n") // ends the prompt
			return ctx.Err() == nil          // Ctrl-D
		}
		_, _ = io.WriteString(conn, line)
	}
	return false
}
