//go:build linux || darwin

package machines

import (
	"bufio"
	"context"
	"net"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/debugger"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// startDebugger returns the server for breakpoint(), or nil if there is no terminal for it.
func startDebugger(a *cli.App) *debugger.Server {
	if a.ReadLine == nil || a.JSON() || a.Getenv("PYTHONBREAKPOINT") == "0" {
		return nil
	}
	server, err := debugger.Listen()
	if err != nil {
		a.Logf("warning: breakpoint() will not work: %v. Set TMPDIR to a writable directory with a short path", err)
	}
	return server
}

// debugView is a tree view that hands the terminal to a process that has stopped at a breakpoint.
type debugView struct {
	*runs.TreeView
	ctx   context.Context
	stdin *bufio.Reader
	stops <-chan net.Conn
	quit  func() // ends the command

	// While a process has the terminal, its session owns TreeView.typed.
	endSession   func()
	sessionEnded chan struct{} // nil if there is no session
}

func (v *debugView) Tick(doc *client.Run, now time.Time) {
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
		v.TreeView.Tick(doc, now)
	}
}

func (v *debugView) Finish(doc *client.Run, now time.Time) {
	if v.sessionEnded != nil {
		v.endSession()
		<-v.sessionEnded
	}
	v.TreeView.Finish(doc, now)
}

// startSession erases the tree, prints the output so far, and serves the process in the background.
func (v *debugView) startSession(doc *client.Run, conn net.Conn) {
	if v.Prompting != nil { // the question is asked again afterwards
		v.Prompting = nil
		v.Screen.Keep(false)
	}
	_ = v.Live.Output.Read(v.ctx, func() { v.Print(doc) }) // what it misses is printed later
	v.Live.Output.Follow(v.ctx)
	v.Screen.Finish(nil)
	ctx, cancel := context.WithCancel(v.ctx)
	ended := make(chan struct{})
	v.endSession, v.sessionEnded = cancel, ended
	go func() {
		defer close(ended)
		defer cancel()
		if debugger.Serve(ctx, conn, v.Screen.Out, v.readCommand) {
			v.quit()
		}
	}()
}

// readCommand returns the next line typed. A read cannot be cancelled, so the debugger and the
// questions continue each other's pending read.
func (v *debugView) readCommand(ctx context.Context) (string, error) {
	if v.Typed == nil {
		v.Typed = make(chan runs.TypedLine, 1)
		go func(out chan<- runs.TypedLine) {
			text, err := v.stdin.ReadString('\n')
			out <- runs.TypedLine{Text: text, Err: err}
		}(v.Typed)
	}
	select {
	case line := <-v.Typed:
		v.Typed = nil
		return line.Text, line.Err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
