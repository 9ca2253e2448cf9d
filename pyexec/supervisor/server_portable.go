//go:build !linux || portable

package supervisor

import (
	"fmt"
	"os"
	"os/signal"

	"github.com/coflux-mesh/coflux/pyexec/platform"
	"golang.org/x/sys/unix"
)

// backend is the portable part of the server.
type backend struct {
	// lifeline is a pipe to which nothing is written. Its readers get EOF when the supervisor exits.
	lifeline, lifelineWriter *os.File
	groups                   map[uint64]*group // until their exit is reported; the server's mu guards it
}

// checkSystem returns an error if the supervisor could not find its processes.
func checkSystem() error {
	if _, err := platform.Processes(); err != nil {
		return fmt.Errorf("cannot list the machine's processes: %w. If this program runs in a sandbox, run it outside", err)
	}
	return nil
}

func (s *server) openBackend() (err error) {
	s.groups = map[uint64]*group{}
	s.lifeline, s.lifelineWriter, err = os.Pipe()
	return err
}

// monitor starts to watch the processes. It is called before the first one starts.
func (s *server) monitor() {
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, unix.SIGCHLD)
	go func() {
		for range exits {
			s.reap()
		}
	}()
}

// CheckMarkSupport returns nil, because the portable backend uses no marks.
func CheckMarkSupport() error { return nil }

// The portable backend has no fork servers, cgroups, reserves or samples.

func (s *server) fork(m message, _ []int) { s.out.put(message{Op: "notForked", ID: m.ID}) }

func (s *server) startForkServer(m message) {
	s.out.put(message{Op: string(ForkServerEnded), ID: m.ID, Text: "fork servers need Linux"})
}

func (s *server) confine(m message) {
	s.out.put(message{Op: "done", ID: m.ID, Text: "cgroups need Linux"})
}

func (s *server) markForkServerDead(uint64) {}
func (s *server) leaveProcesses(int)        {}
func (s *server) wakePollers()              {}
func (s *server) resample(uint64)           {}
func (s *server) explainKill(*ExitStatus)   {}

type sampling struct{}

func newSampling() sampling { return sampling{} }

func (m *meter) readCgroup() {}

// sample returns the usage, which is known only after the process has exited.
func (m *meter) sample() Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usage
}
