package supervisor

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// forkLimit is how long a fork may take before the fork server is killed.
const forkLimit = 10 * time.Second

// lastWords is how much is kept of what a fork server has printed.
const lastWords = 2 << 10

// forkServerIDs is above the ids of all executors.
const forkServerIDs = uint64(1) << 62

// forkServer is a process of our SDK that has imported modules and makes executors out of itself (sdk/coflux/_runtime/_fork_server.py). These become children of
// the supervisor, so all that holds for started executors holds for forked ones, and the end of a fork server costs no execution. The server's mu
// guards pending and dead.
type forkServer struct {
	id      uint64
	conn    *net.UnixConn
	said    chan string            // gets the last that it has printed, when it has ended
	reaped  chan ExitStatus        // gets how it has ended, when its group is gone
	pending map[uint64]*time.Timer // the limits of the forks that it was asked for
	dead    bool
	pid     int
	base    int64 // the memory that its forks share with it; it belongs to listenTo
}

// fork asks a fork server for an executor. If it does not make one, the node is told and starts the executor in another way.
func (s *server) fork(m message, fds []int) {
	if !s.askFor(m, fds) {
		s.out.put(message{Op: "notForked", ID: m.ID})
	}
}

func (s *server) askFor(m message, fds []int) bool {
	s.mu.Lock()
	t := s.forkServers[m.From]
	ok := t != nil && !t.dead
	files := fds
	if s.ruleset >= 0 {
		files = append(files, s.ruleset)
	}
	if ok && t.ask(s.order(m.ID), files) == nil {
		t.pending[m.ID] = time.AfterFunc(forkLimit, func() { s.kill(t.id) })
		s.mu.Unlock()
		return true
	}
	s.mu.Unlock()
	if ok {
		s.kill(t.id) // it does not read
	}
	return false
}

// ask does not wait, because a fork server that does not read must not hold the supervisor up.
func (t *forkServer) ask(order []byte, fds []int) error {
	return sendNow(t.conn, order, unix.UnixRights(fds...))
}

// startForkServer starts a fork server, or says why it cannot. The thread that starts processes calls it.
func (s *server) startForkServer(m message) {
	if err := s.tryForkServer(m); err != nil {
		s.out.put(message{Op: string(ForkServerEnded), ID: m.ID, Text: fmt.Sprintf("it cannot be started: %v", err)})
	}
}

// tryForkServer gives the fork server the same descriptors as an executor, so that Python sets its streams up in the same way, and one more: the
// socket for forks.
func (s *server) tryForkServer(m message) error {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer null.Close()
	mine, theirs, err := controlPair()
	if err != nil {
		return err
	}
	defer theirs.Close()
	conn, err := controlConn(mine)
	if err != nil {
		mine.Close()
		return err
	}
	r, w, err := os.Pipe()
	if err != nil {
		conn.Close()
		return err
	}
	defer w.Close()
	t := &forkServer{
		id: m.ID, conn: conn, said: make(chan string, 1), reaped: make(chan ExitStatus, 1), pending: map[uint64]*time.Timer{},
	}
	files := []uintptr{null.Fd(), w.Fd(), w.Fd(), null.Fd(), null.Fd(), theirs.Fd()}
	s.mu.Lock()
	pid, err := s.exec(t.id, m.Argv, m.Env, m.Dir, files, confine.Limits{})
	if err == nil {
		s.forkServers[t.id] = t
	}
	s.mu.Unlock()
	if err != nil {
		conn.Close()
		r.Close()
		return err
	}
	t.pid = pid
	s.afterStart(pid)
	go func() { t.said <- readTail(r) }()
	go s.listenTo(t)
	return nil
}

// order is what a fork server is asked for. The supervisor cannot change limits of another user's processes, so an executor of another user sets
// them itself, before any code of the user runs in it. It does the same with its mark, and enforces the ruleset.
func (s *server) order(id uint64) []byte {
	order := struct {
		ID     uint64          `json:"id"`
		Mark   uint64          `json:"mark,omitempty"`
		Limits *confine.Limits `json:"limits,omitempty"`
	}{ID: id}
	if s.User != nil {
		order.Mark, order.Limits = markOf(s.Boot, id), &s.Limits
	}
	text, _ := json.Marshal(order) // numbers
	return text
}

// readTail reads f to its end and returns the last of it.
func readTail(f *os.File) string {
	defer f.Close()
	var tail []byte
	buf := make([]byte, lastWords)
	for {
		n, err := f.Read(buf)
		tail = append(tail, buf[:n]...)
		tail = append([]byte(nil), tail[max(0, len(tail)-lastWords):]...)
		if err != nil {
			return strings.TrimSpace(string(tail))
		}
	}
}

// listenTo handles the messages of a fork server until it is gone.
func (s *server) listenTo(t *forkServer) {
	buf := make([]byte, 4096)
	for {
		n, err := t.conn.Read(buf)
		if err != nil || n == 0 {
			break
		}
		var a struct {
			ID      uint64 `json:"id"`
			Pid     int    `json:"pid"`
			Ready   bool   `json:"ready"`
			Refused string `json:"refused"`
		}
		switch {
		case json.Unmarshal(buf[:n], &a) != nil:
		case a.Ready:
			t.base = confine.Figures(procDir(t.pid) + "status")["RssAnon"]
			s.out.put(message{Op: string(ForkServerReady), ID: t.id})
		case a.Refused != "":
			s.out.put(message{Op: string(ForkServerRefused), ID: t.id, Text: a.Refused})
		default:
			s.forked(t, a.ID, a.Pid)
		}
	}
	s.mu.Lock()
	t.dead = true
	pending := t.pending
	t.pending = nil
	s.mu.Unlock()
	s.kill(t.id)
	status := <-t.reaped
	t.conn.Close()
	why := fmt.Sprintf("it has ended (%s)", status)
	if said := <-t.said; said != "" {
		why += ": " + said[strings.LastIndexByte(said, '\n')+1:]
	}
	if !s.fencing.Load() {
		s.out.put(message{Op: string(ForkServerEnded), ID: t.id, Text: why})
	}
	for id, limit := range pending {
		s.notForked(id, limit)
	}
}

// forked takes a new executor over. It is a child of the supervisor already: the fork server reports it only then. The node hears of it after that
// and gives it a job, so no code of the user runs in a process that the supervisor does not know.
func (s *server) forked(t *forkServer, id uint64, pid int) {
	s.mu.Lock()
	limit, ok := t.pending[id]
	delete(t.pending, id)
	// Nothing is reaped while the lock is held. So a child that has ended was reaped before, or is known when it is reaped.
	known := ok && pid > 0 && s.procs[pid] == 0 && unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil
	if known {
		s.procs[pid], s.meters[id] = id, newMeter(pid, t.base)
		unix.Setpgid(pid, pid) // it has started nothing yet; killing its group must find one
		if s.User == nil {     // otherwise it has done both itself
			setMark(pid, markOf(s.Boot, id))
			s.Limits.Apply(pid)
		}
	}
	s.mu.Unlock()
	if !ok {
		return
	}
	if !known {
		s.notForked(id, limit)
		return
	}
	limit.Stop()
	s.out.put(message{Op: "started", ID: id, Pid: pid, Memory: t.base})
	s.watch(pid)
}

func (s *server) notForked(id uint64, limit *time.Timer) {
	limit.Stop()
	s.out.put(message{Op: "notForked", ID: id})
}

// forkServerGone takes note of the end of a fork server; false if the process was none.
func (s *server) forkServerGone(id uint64, status ExitStatus) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.forkServers[id]
	delete(s.forkServers, id)
	if t != nil {
		t.reaped <- status
	}
	return t != nil
}
