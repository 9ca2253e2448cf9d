package supervisor

import (
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

func TestMain(m *testing.M) {
	if Main() {
		return
	}
	sandbox.Enter()
	os.Exit(m.Run())
}

func TestExitReportedBeforeStartDoesNotBlock(t *testing.T) {
	t.Parallel()
	exits := 0
	p := &Process{started: make(chan error, 1), exited: make(chan struct{}), onExit: func(ExitStatus) { exits++ }}
	c := &Client{procs: map[uint64]*Process{7: p}}
	c.handleMessage(message{Op: "exited", ID: 7, Status: &ExitStatus{}})
	c.handleMessage(message{Op: "started", ID: 7, Pid: 1})
	select {
	case err := <-p.started:
		if err != nil || exits != 1 {
			t.Errorf("started with %v, exited %d times", err, exits)
		}
	default:
		t.Error("a caller waiting for the start would block forever")
	}
}
