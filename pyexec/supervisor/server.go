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
	// extraNice is added to the node's nice value for executions.
	extraNice = 5
	// extraOOMScore is added to the node's oom_score_adj for executions, so that they are more
	// likely to be OOM-killed.
	extraOOMScore = 500
)

// server is the supervisor itself: the parent of all executors. While mu is held, no other
// goroutine starts or reaps processes, so a pid in procs is always that of a child.
type server struct {
	Settings
	conn        *net.UnixConn
	nice        int // the executors' nice value
	oomScoreAdj int // the executors' oom_score_adj

	ruleset    int // isolates executors of another user (confine.NewRuleset); -1 if none
	oomWatcher *oomMonitor

	gauges  confine.Gauges
	pollers []chan struct{} // see wakePollers

	childList int // file listing the main thread's children; -1 if none

	mu          sync.Mutex
	procs       map[int]uint64         // maps a group leader's pid to its Process ID
	forkServers map[uint64]*forkServer // not yet reaped
	meters      map[uint64]*meter      // for executors whose exit has not been reported
	grace       gracePeriods
	leases      leases

	fencing atomic.Bool // once set, every exit is caused by the supervisor

	starts chan<- func() // for the thread that starts processes

	reaping sync.Mutex // serializes reaping; acquired before mu
	out     *outbox    // reports to the node

	// These fields are owned by the serve goroutine.
	pauses       map[uint64]*pause // by executor
	aliveUntil   int64             // expiry of unextended leases, in Boottime nanoseconds; 0 = never
	peers        []DeathReport     // possible recipients of the death report
	readDeadline time.Time         // conn's current deadline; zero if none
}

func newServer(conn *net.UnixConn, settings Settings, starts chan<- func()) (*server, error) {
	s := &server{
		Settings:    settings,
		conn:        conn,
		ruleset:     -1,
		oomWatcher:  newOOMMonitor(),
		procs:       map[int]uint64{},
		forkServers: map[uint64]*forkServer{},
		meters:      map[uint64]*meter{},
		grace:       newGracePeriods(),
		leases:      leases{},
		pauses:      map[uint64]*pause{},
		starts:      starts,
		out:         newOutbox(conn),
	}
	var err error
	if s.childList, err = unix.Open(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()), unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		s.childList = -1 // the kernel lacks this file
	}
	if raw, err := unix.Getpriority(unix.PRIO_PROCESS, 0); err == nil {
		s.nice = 20 - raw + extraNice // the system call returns 20 - nice
	}
	s.oomScoreAdj = min(readInt("/proc/self/oom_score_adj")+extraOOMScore, 1000)
	if s.User != nil {
		if s.ruleset, err = confine.NewRuleset(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// serve handles the node's messages until the node quits (true) or dies (false), and enforces
// the leases. A lease expires only when no message is pending, because that
// message might extend it.
func (s *server) serve() (quit bool) {
	buf, oob := make([]byte, maxPacket), make([]byte, unix.CmsgSpace(4*maxFiles))
	expired := false // the deadline had passed when the socket was last seen empty
	for {
		m, fds, err := s.receive(buf, oob, s.nextLeaseCheck())
		switch {
		case errors.Is(err, errBadMessage):
			continue
		case errors.Is(err, os.ErrDeadlineExceeded):
			now := Boottime()
			if expired {
				s.expireLeases(now)
			}
			s.enforcePauses()
			s.killDescendants()
			expired = s.aliveUntil > 0 && now >= s.aliveUntil
			continue
		case err != nil:
			return false
		}
		expired = false
		if m.Op == "quit" {
			closeAll(fds)
			return true
		}
		s.handle(m, fds)
	}
}

// receive returns the next packet, waiting no longer than deadline. It keeps an earlier deadline
// that is already set, because setting one costs more than handling most messages.
func (s *server) receive(buf, oob []byte, deadline time.Time) (message, []int, error) {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return message{}, nil, err
	}
	if !deadline.IsZero() && (s.readDeadline.IsZero() || deadline.Before(s.readDeadline)) {
		s.readDeadline = deadline
		s.conn.SetReadDeadline(deadline)
	}
	n, oobn := 0, 0
	var rerr error
	recv := func(fd uintptr) {
		n, oobn, _, _, rerr = unix.Recvmsg(int(fd), buf, oob, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	}
	err = raw.Read(func(fd uintptr) bool {
		recv(fd)
		return rerr != unix.EAGAIN && rerr != unix.EINTR
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// A packet may be pending anyway.
		s.readDeadline = time.Time{}
		s.conn.SetReadDeadline(time.Time{})
		if err = raw.Control(recv); err == nil && (rerr == unix.EAGAIN || rerr == unix.EINTR) {
			err = os.ErrDeadlineExceeded
		}
	}
	if err != nil {
		return message{}, nil, err
	}
	if rerr != nil {
		return message{}, nil, rerr
	}
	if n == 0 && oobn == 0 {
		return message{}, nil, net.ErrClosed // the node has exited
	}
	return parsePacket(buf[:n], oob[:oobn])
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
		s.terminate(m.ID)
	case "interrupt":
		go s.interrupt(m.ID) // it reads /proc, which must not delay the expiry of leases
	case "handOver", "signalHandOver":
		go s.handOver(m.ID, m.Op == "signalHandOver")
	case "exportSpans":
		s.signalMainThread(m.ID, sigExport)
	case "exportDiverged":
		s.signalMainThread(m.ID, sigExportDiverged)
	case "lease":
		s.lease(m.ID, m.Lease)
	case "expire":
		s.mu.Lock()
		s.expire(m.ID)
		s.mu.Unlock()
	case "resume":
		s.resume(m.ID, m.Until)
	case "sync":
		s.enforcePauses()
		s.killDescendants()
		s.out.put(message{Op: "synced", ID: m.ID})
	case "confine":
		go s.confine(m)
	case "measure":
		s.measure(m.ID)
	case "resample":
		s.resample(m.ID)
	case "endStrays":
		s.killStrays(m.ID)
	case "killall":
		s.killGroups()
	case "alive":
		s.aliveUntil = m.Until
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

// kill sends SIGKILL to a process's group.
func (s *server) kill(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killGroupOf(id)
}

// killGroupOf sends SIGKILL to a process's group. The caller must hold mu. Descendants outside the
// group are killed after the process exits (see hasLeftovers), or by killDescendants.
func (s *server) killGroupOf(id uint64) {
	s.grace.remove(id)
	if m := s.meters[id]; m != nil {
		m.isKilled = true
	}
	if forkSrv := s.forkServers[id]; forkSrv != nil {
		forkSrv.dead = true
	}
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
	s.grace.removeAll()
	for pid := range s.procs {
		unix.Kill(-pid, unix.SIGKILL)
	}
}
