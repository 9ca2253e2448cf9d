package supervisor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

const (
	// extraNice is by how much executions are nicer than the node.
	extraNice = 5
	// extraOOMScore is by how much likelier they are to be ended when memory is short.
	extraOOMScore = 500
)

// server is the supervisor itself: the parent of all executors. While mu is held, no other goroutine starts or reaps processes, so a pid in
// procs is always that of a child.
type server struct {
	Settings
	conn *net.UnixConn
	nice int // of executors
	oom  int // their oom_score_adj

	ruleset int // keeps executors of another user apart, see confine.NewRuleset; -1 = none
	memory  *oomWatch

	childList int // the file that lists the children of the main thread, -1 = there is none

	mu          sync.Mutex
	procs       map[int]uint64         // from the pid of the leader of a group to the id of the Process
	forkServers map[uint64]*forkServer // not yet reaped
	meters      map[uint64]*meter      // of executors whose end was not reported
	grace       graces
	leases      leases

	fencing atomic.Bool // from now on, every process ends because the supervisor ends it

	starts chan<- func() // for the thread that starts processes

	reaping sync.Mutex // one at a time; taken before mu
	out     *outbox    // for the node

	// These belong to the goroutine of serve.
	until int64       // when leases end that were not extended, in nanoseconds of Boottime; 0 = never
	peers []Statement // that may hear the statement
	rings time.Time   // the deadline that conn has, zero = none
}

func newServer(conn *net.UnixConn, settings Settings, starts chan<- func()) (*server, error) {
	s := &server{
		Settings:    settings,
		conn:        conn,
		ruleset:     -1,
		memory:      newOOMWatch(),
		procs:       map[int]uint64{},
		forkServers: map[uint64]*forkServer{},
		meters:      map[uint64]*meter{},
		grace:       newGraces(),
		leases:      leases{},
		starts:      starts,
		out:         newOutbox(conn),
	}
	var err error
	if s.childList, err = unix.Open(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()), unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		s.childList = -1 // a kernel without it
	}
	if raw, err := unix.Getpriority(unix.PRIO_PROCESS, 0); err == nil {
		s.nice = 20 - raw + extraNice // the system call answers 20 - nice
	}
	s.oom = min(readInt("/proc/self/oom_score_adj")+extraOOMScore, 1000)
	if s.User != nil {
		if s.ruleset, err = confine.NewRuleset(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// serve handles the node's messages until it quits (true) or dies (false), and ends executions whose leases run out. The end of a lease counts
// only if no message is waiting, because the message may extend the lease.
func (s *server) serve() (quiet bool) {
	buf, oob := make([]byte, maxPacket), make([]byte, unix.CmsgSpace(4*maxFiles))
	late := false // the end had come when the socket was last seen empty
	for {
		m, fds, err := s.receive(buf, oob, s.nextLook())
		switch {
		case errors.Is(err, errNoMessage):
			continue
		case errors.Is(err, os.ErrDeadlineExceeded):
			now := Boottime()
			if late {
				s.endLeases(now)
			}
			late = s.until > 0 && now >= s.until
			continue
		case err != nil:
			return false
		}
		late = false
		if m.Op == "quit" {
			closeAll(fds)
			return true
		}
		s.handle(m, fds)
	}
}

// receive takes the next packet, and waits for it until the deadline at most. It sets no timer if an earlier one is set, because setting one
// costs more than most messages.
func (s *server) receive(buf, oob []byte, deadline time.Time) (message, []int, error) {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return message{}, nil, err
	}
	if !deadline.IsZero() && (s.rings.IsZero() || deadline.Before(s.rings)) {
		s.rings = deadline
		s.conn.SetReadDeadline(deadline)
	}
	n, on := 0, 0
	var rerr error
	take := func(fd uintptr) {
		n, on, _, _, rerr = unix.Recvmsg(int(fd), buf, oob, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	}
	err = raw.Read(func(fd uintptr) bool {
		take(fd)
		return rerr != unix.EAGAIN && rerr != unix.EINTR
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// A packet may be waiting all the same.
		s.rings = time.Time{}
		s.conn.SetReadDeadline(time.Time{})
		if err = raw.Control(take); err == nil && (rerr == unix.EAGAIN || rerr == unix.EINTR) {
			err = os.ErrDeadlineExceeded
		}
	}
	if err != nil {
		return message{}, nil, err
	}
	if rerr != nil {
		return message{}, nil, rerr
	}
	if n == 0 && on == 0 {
		return message{}, nil, net.ErrClosed // the node is gone
	}
	return parsePacket(buf[:n], oob[:on])
}

func (s *server) handle(m message, fds []int) {
	defer closeAll(fds)
	switch m.Op {
	case "spawn":
		s.onThread(func() { s.spawn(m, fds) })
	case "fork":
		s.fork(m, fds)
	case "forkServer":
		s.onThread(func() { s.startForkServer(m) })
	case "kill":
		s.kill(m.ID)
	case "end":
		s.end(m.ID)
	case "lease":
		s.lease(m.ID, time.Duration(m.Extra))
	case "confine":
		go s.confine(m)
	case "measure":
		s.measure(m.ID)
	case "endStrays":
		s.endStrays(m.ID)
	case "killall":
		s.killGroups()
	case "alive":
		s.until = m.Until
	case "peers":
		s.peers = m.Peers
	}
}

// onThread runs a function on the thread that starts processes, and waits for it.
func (s *server) onThread(start func()) {
	done := make(chan struct{})
	s.starts <- func() {
		defer close(done)
		start()
	}
	<-done
}

// kill sends SIGKILL to the group of a process.
func (s *server) kill(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killGroupOf(id)
}

// killGroupOf is called with mu held. What the process has left elsewhere ends after it (see remains).
func (s *server) killGroupOf(id uint64) {
	s.grace.over(id)
	for pid, owner := range s.procs {
		if owner == id {
			unix.Kill(-pid, unix.SIGKILL)
		}
	}
}

// killGroups sends SIGKILL to the groups of all processes.
func (s *server) killGroups() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grace.allOver()
	for pid := range s.procs {
		unix.Kill(-pid, unix.SIGKILL)
	}
}
