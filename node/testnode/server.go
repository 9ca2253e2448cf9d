// Package testnode serves the pytest plugin (pyexec/sdk/coflux/_testing). It gives each test its
// own workspace and agent, runs the executions in the test's process, and skips time on request.
//
// The plugin and the node exchange lines of the form "ADDRESS JSON" over one connection. The
// address is the ID of an execution for messages of the executor protocol, and "-" for commands and
// their responses. With a single connection, a response follows all messages sent before it.
package testnode

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Protocol is the version of the protocol. The plugin refuses a node with another version.
const Protocol = 2

// commandAddress is the address of commands and their responses.
const commandAddress = "-"

// Config holds the parts of the node that a Server uses.
type Config struct {
	Clock *Clock // the node's log time
	Store *state.Store
	Coord *leader.Coordinator
	// Agent is the template for the agent of each test.
	Agent agent.Config
	Dir   string // directory for execution files
	URL   string // URL of the HTTP API
	Token string // token that API clients need
}

// server serves one pytest process, which runs one test at a time.
type server struct {
	Config
	ctx      context.Context
	detector idleDetector
	tests    int   // the number of tests started so far
	test     *test // nil between tests

	writeMu sync.Mutex // guards conn
	conn    io.Writer
}

// command is a request from the plugin.
type command struct {
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
}

// Serve serves the plugin until it closes the connection. The plugin reads continuously, so writes
// do not block for long.
func Serve(ctx context.Context, cfg Config, conn io.ReadWriter) error {
	s := &server{Config: cfg, ctx: ctx, conn: conn}
	for s.Coord.Leader() == nil {
		if !clock.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	s.respond(map[string]any{"protocol": Protocol, "url": s.URL, "token": s.Token}, nil)
	for lines := bufio.NewReaderSize(conn, 64<<10); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil // the test process has exited
		}
		address, message, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if string(address) == commandAddress {
			s.respond(s.handle(message))
		} else if s.test != nil {
			s.test.threads.Receive(string(address), message)
		}
	}
}

func (s *server) send(address string, line []byte) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	_, _ = s.conn.Write(append([]byte(address+" "), line...)) // Serve detects a closed connection
}

func (s *server) respond(result any, err error) {
	response := map[string]any{"result": result}
	if err != nil {
		response = map[string]any{"error": err.Error()}
	}
	line, _ := json.Marshal(response) // results are plain data
	s.send(commandAddress, append(line, '\n'))
}

func (s *server) handle(message []byte) (any, error) {
	var c command
	if err := json.Unmarshal(message, &c); err != nil {
		return nil, err
	}
	if c.Method != "begin" && s.test == nil {
		return nil, errors.New("the test has finished")
	}
	switch c.Method {
	case "begin":
		return s.begin()
	case "end":
		return nil, s.end()
	case "declare":
		return withParams(c, s.declare)
	case "set_environment":
		return withParams(c, s.setEnvironment)
	case "settle":
		return withParams(c, s.settle)
	case "failures":
		return withParams(c, s.failures)
	case "skip":
		return withParams(c, s.skip)
	case "pause":
		return withParams(c, s.pause)
	}
	return nil, fmt.Errorf("unknown command %q", c.Method)
}

func withParams[P any](c command, handle func(P) (any, error)) (any, error) {
	var params P
	if err := json.Unmarshal(c.Params, &params); err != nil {
		return nil, err
	}
	return handle(params)
}

// decide submits a request, and returns a refusal as an error.
func (s *server) decide[R any](r core.RequestFor[R]) (R, error) {
	reply, err := s.Coord.Decide(s.ctx, r)
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return reply.To(r).Response, err
}

// status describes an idle node.
type status struct {
	// NextTimer is the number of milliseconds until the next timer, or nil if there is none.
	NextTimer *int64 `json:"next_timer"`
	// Finished lists the requested runs that have an outcome.
	Finished []string `json:"finished"`
}

// settle waits until the node can make no further progress without input from the test's process or
// the passage of time.
func (s *server) settle(runs []string) (any, error) {
	l := s.Coord.Leader()
	if l == nil {
		return nil, leader.ErrNotLeading
	}
	nextTimer := func() int64 { return leader.Earliest(l.NextTimer(), s.Clock.next()) }
	var next int64
	for {
		// A timer that fires during the check changes nextTimer.
		if next = nextTimer(); !l.Flush() && s.detector.idle() && !l.Flush() && next == nextTimer() {
			break
		}
		if !clock.Sleep(s.ctx, 100*time.Microsecond) {
			return nil, s.ctx.Err()
		}
	}
	st, view := status{Finished: []string{}}, s.Store.View()
	if next > 0 {
		st.NextTimer = new(max(next-s.Clock.Now(), 0))
	}
	for _, run := range runs {
		if query.Outcome(view, state.ExecutionID{Run: run, Step: 1, Attempt: 1}) != nil {
			st.Finished = append(st.Finished, run)
		}
	}
	return st, nil
}

// skip moves log time forward by a number of milliseconds.
func (s *server) skip(ms int64) (any, error) {
	s.Clock.skip(ms)
	return nil, nil // settle wakes the leader
}

// pause pauses or resumes log time, so that nothing times out during a debugging session.
func (s *server) pause(paused bool) (any, error) {
	s.Clock.setPaused(paused)
	return nil, nil
}
