package main

import (
	"bufio"
	"context"
	"net"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/debugger"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// startDebugger returns the server for breakpoint(), or nil if there is no terminal for it.
func (a *app) startDebugger() *debugger.Server {
	if a.readLine == nil || a.json() || a.getenv("PYTHONBREAKPOINT") == "0" {
		return nil
	}
	server, err := debugger.Listen()
	if err != nil {
		a.logf("warning: breakpoint() will not work: %v. Set TMPDIR to a writable directory with a short path", err)
	}
	return server
}

// debugView is a tree view that hands the terminal to a process that has stopped at a breakpoint.
type debugView struct {
	*treeView
	ctx   context.Context
	stdin *bufio.Reader
	stops <-chan net.Conn
	quit  func() // ends the command

	// While a process has the terminal, its session owns treeView.typed.
	endSession   func()
	sessionEnded chan struct{} // nil if there is no session
}

func (v *debugView) tick(doc *client.Run, now time.Time) {
	if v.sessionEnded != nil {
		select {
		case <-v.sessionEnded:
			v.sessionEnded = nil
		default:
			return
		}
	}
	select {
	case conn := <-v.stops:
		v.startSession(doc, conn)
	default:
		v.treeView.tick(doc, now)
	}
}

func (v *debugView) finish(doc *client.Run, now time.Time) {
	if v.sessionEnded != nil {
		v.endSession()
		<-v.sessionEnded
	}
	v.treeView.finish(doc, now)
}

// startSession erases the tree, prints the output so far, and serves the process in the background.
func (v *debugView) startSession(doc *client.Run, conn net.Conn) {
	if v.prompting != nil { // the question is asked again afterwards
		v.prompting = nil
		v.screen.Keep(false)
	}
	_ = v.live.output.read(v.ctx, func() { v.print(doc) }) // what it misses is printed later
	v.live.output.follow(v.ctx)
	v.screen.Finish(nil)
	ctx, cancel := context.WithCancel(v.ctx)
	ended := make(chan struct{})
	v.endSession, v.sessionEnded = cancel, ended
	go func() {
		defer close(ended)
		defer cancel()
		if debugger.Serve(ctx, conn, v.screen.Out, v.readCommand) {
			v.quit()
		}
	}()
}

// readCommand returns the next line typed. A read cannot be cancelled, so the debugger and the
// questions continue each other's pending read.
func (v *debugView) readCommand(ctx context.Context) (string, error) {
	if v.typed == nil {
		v.typed = make(chan typedLine, 1)
		go func(out chan<- typedLine) {
			text, err := v.stdin.ReadString('\n')
			out <- typedLine{text, err}
		}(v.typed)
	}
	select {
	case line := <-v.typed:
		v.typed = nil
		return line.text, line.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
