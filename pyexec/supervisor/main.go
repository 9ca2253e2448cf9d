package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// processName is the argv[0] by which a process of this program knows that it is to be a supervisor.
const processName = "coflux-guard"

const (
	// bootEnv tells the supervisor for whose processes it answers. It is not BootEnv, so that no sweep takes the supervisor for one of them.
	bootEnv = "COFLUX_GUARD_BOOT"
	// settingsEnv tells the supervisor its Settings, as JSON.
	settingsEnv = "COFLUX_GUARD_SETTINGS"
)

// Main runs the supervisor and returns true if this process was started as one. Every program that uses a Client calls it first in main, and
// returns at once if it gets true. The same holds for the TestMain of a package.
func Main() bool {
	confine.Main()
	if len(os.Args) == 0 || os.Args[0] != processName {
		return false
	}
	// PDEATHSIG is sent when the thread that forked ends, so this goroutine keeps its thread until the process ends. It only starts processes:
	// to wake another thread for each message costs more than most messages. For the same reason there is one processor, because with a second
	// one Go lets threads look for work that one thread does in some microseconds.
	runtime.LockOSThread()
	runtime.GOMAXPROCS(1)
	starts := make(chan func())
	go func() {
		defer close(starts)
		if err := run(starts); err != nil {
			fmt.Fprintln(os.Stderr, "coflux-guard:", err)
		}
	}()
	for start := range starts {
		start()
	}
	return true
}

// run serves the node until it quits or dies, then kills everything, and makes the statement if the node has died.
func run(starts chan<- func()) error {
	// Caught and dropped, not ignored: executors and everything that they start would inherit that a signal is ignored.
	signal.Notify(make(chan os.Signal, 1), unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT, unix.SIGPIPE)
	// Orphans of executors become children of the supervisor and not of init, so it can find and end those that left their group.
	unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	conn, err := controlConn(os.NewFile(3, "supervisor-control"))
	if err != nil {
		return err
	}
	var settings Settings
	if err := json.Unmarshal([]byte(os.Getenv(settingsEnv)), &settings); err != nil {
		return fmt.Errorf("the settings are unreadable: %w", err)
	}
	s, err := newServer(conn, settings, starts)
	if err != nil {
		return err
	}
	go s.memory.run()
	go s.out.run()
	go s.reapOrphans()
	go s.sampleAll()
	quiet := s.serve()
	s.fencing.Store(true)
	alone := s.killEverything(5 * time.Second)
	s.out.put(message{Op: "fenced"})
	s.out.close(time.Second)
	if !alone {
		return errors.New("some processes would not die within 5 s; no statement is made")
	}
	if !quiet {
		makeStatement(s.peers, 10*time.Second)
	}
	return nil
}
