//go:build !portable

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

// forkTimeout is how long a fork may take before the fork server is killed.
const forkTimeout = 10 * time.Second

// outputTailSize is how many trailing bytes of a fork server's output are kept.
const outputTailSize = 2 << 10

// forkServer is an SDK process that has preloaded modules and forks executors
// (sdk/coflux/_runtime/_fork_server.py). The executors become children of the supervisor, so
// everything that applies to spawned executors also applies to forked ones, and no execution is
// lost when a fork server exits. The server's mu guards pending and dead.
type forkServer struct {
	id         uint64
	conn       *net.UnixConn
	outputTail chan string            // receives the tail of its output after it exits
	reaped     chan ExitStatus        // receives its exit status once its whole group has exited
	pending    map[uint64]*time.Timer // timeouts of the requested forks
	dead       bool                   // it has been killed, or has closed its socket
	pid        int
	base       int64 // memory shared with its forks; owned by serveForkServer
}

// fork requests an executor from a fork server. If that fails, the node is notified and starts the
// executor another way.
func (s *server) fork(m message, fds []int) {
	if !s.requestFork(m, fds) {
		s.out.put(message{Op: "notForked", ID: m.ID})
	}
}

func (s *server) requestFork(m message, fds []int) bool {
	s.mu.Lock()
	forkSrv := s.forkServers[m.ForkServerID]
	ok := forkSrv != nil && !forkSrv.dead
	files := fds
	if s.ruleset >= 0 {
		files = append(files, s.ruleset)
	}
	if ok && forkSrv.send(s.encodeForkRequest(m.ID), files) == nil {
		forkSrv.pending[m.ID] = time.AfterFunc(forkTimeout, func() { s.kill(forkSrv.id) })
		s.mu.Unlock()
		return true
	}
	s.mu.Unlock()
	if ok {
		s.kill(forkSrv.id) // the fork server is not reading its socket
	}
	return false
}

// send does not block, because a fork server that is not reading must not stall the supervisor.
func (f *forkServer) send(request []byte, fds []int) error {
	return sendNow(f.conn, request, unix.UnixRights(fds...))
}

// startForkServer starts a fork server, or reports to the node why it cannot. It runs on the thread
// that starts processes.
func (s *server) startForkServer(m message) {
	if err := s.execForkServer(m); err != nil {
		s.out.put(message{Op: string(ForkServerEnded), ID: m.ID, Text: fmt.Sprintf("it failed to start: %v", err)})
	}
}

// execForkServer starts the fork server with the same descriptors as an executor, so that Python
// sets up its streams the same way, plus the socket for fork requests.
func (s *server) execForkServer(m message) error {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer null.Close()
	localEnd, childEnd, err := controlPair()
	if err != nil {
		return err
	}
	defer childEnd.Close()
	conn, err := controlConn(localEnd)
	if err != nil {
		localEnd.Close()
		return err
	}
	r, w, err := os.Pipe()
	if err != nil {
		conn.Close()
		return err
	}
	defer w.Close()
	forkSrv := &forkServer{
		id: m.ID, conn: conn, outputTail: make(chan string, 1), reaped: make(chan ExitStatus, 1), pending: map[uint64]*time.Timer{},
	}
	files := []uintptr{null.Fd(), w.Fd(), w.Fd(), null.Fd(), null.Fd(), childEnd.Fd()}
	s.mu.Lock()
	pid, err := s.exec(forkSrv.id, m.Argv, m.Env, m.Dir, files, confine.Limits{})
	if err == nil {
		s.forkServers[forkSrv.id] = forkSrv
		s.addMeter(forkSrv.id, pid, 0, true)
	}
	s.mu.Unlock()
	if err != nil {
		conn.Close()
		r.Close()
		return err
	}
	forkSrv.pid = pid
	s.afterStart(pid)
	go func() { forkSrv.outputTail <- readTail(r) }()
	go s.serveForkServer(forkSrv)
	return nil
}

// forkRequest is a request to a fork server. The supervisor cannot change the limits of
// another user's processes, so an executor that runs as another user sets them itself before any
// user code runs. It also sets its own mark and enforces the ruleset.
type forkRequest struct {
	ID     uint64          `json:"id"`
	Mark   uint64          `json:"mark,omitempty"`
	Limits *confine.Limits `json:"limits,omitempty"`
}

func (s *server) encodeForkRequest(id uint64) []byte {
	request := forkRequest{ID: id}
	if s.User != nil {
		request.Mark, request.Limits = markOf(s.Boot, id), &s.Limits
	}
	data, _ := json.Marshal(request) // only numbers, cannot fail
	return data
}

// readTail reads f to EOF and returns the tail of the data.
func readTail(f *os.File) string {
	defer f.Close()
	var tail []byte
	buf := make([]byte, outputTailSize)
	for {
		n, err := f.Read(buf)
		tail = append(tail, buf[:n]...)
		tail = append([]byte(nil), tail[max(0, len(tail)-outputTailSize):]...)
		if err != nil {
			return strings.TrimSpace(string(tail))
		}
	}
}

// serveForkServer handles the messages of a fork server until it exits.
func (s *server) serveForkServer(forkSrv *forkServer) {
	buf := make([]byte, 64<<10)
	for {
		n, err := forkSrv.conn.Read(buf)
		if err != nil || n == 0 {
			break
		}
		var msg struct {
			Request forkRequest     `json:"request"`
			Pid     int             `json:"pid"`
			Ready   bool            `json:"ready"`
			Refused string          `json:"refused"`
			Files   json.RawMessage `json:"files"`
		}
		switch {
		case json.Unmarshal(buf[:n], &msg) != nil:
		case msg.Ready:
			s.mu.Lock()
			delete(s.meters, forkSrv.id) // its forks share its memory, so killing it would free none
			s.mu.Unlock()
			forkSrv.base = confine.ReadStats(procDir(forkSrv.pid) + "status")["RssAnon"]
			s.out.put(message{Op: string(ForkServerReady), ID: forkSrv.id, Text: string(msg.Files)})
		case msg.Refused != "":
			s.out.put(message{Op: string(ForkServerRefused), ID: forkSrv.id, Text: msg.Refused})
		default:
			s.adoptFork(forkSrv, msg.Request.ID, msg.Pid)
		}
	}
	s.mu.Lock()
	forkSrv.dead = true
	pending := forkSrv.pending
	forkSrv.pending = nil
	s.mu.Unlock()
	s.kill(forkSrv.id)
	status := <-forkSrv.reaped
	forkSrv.conn.Close()
	reason := fmt.Sprintf("it exited (%s)", status.Explain(confine.Limits{}))
	if output := <-forkSrv.outputTail; output != "" {
		reason += ": " + output[strings.LastIndexByte(output, '\n')+1:]
	}
	if !s.fencing.Load() {
		s.out.put(message{Op: string(ForkServerEnded), ID: forkSrv.id, Text: reason})
	}
	for id, timer := range pending {
		s.reportNotForked(id, timer)
	}
}

// adoptFork adopts a new executor. The fork server reports it only once it is a child of the
// supervisor. The node is notified afterwards and then sends it a job, so no user code runs in a
// process that the supervisor does not track.
func (s *server) adoptFork(forkSrv *forkServer, id uint64, pid int) {
	s.mu.Lock()
	timer, ok := forkSrv.pending[id]
	delete(forkSrv.pending, id)
	// Until it is adopted, a fork is in its server's process group, and is killed with it.
	killed := forkSrv.dead || s.procs[forkSrv.pid] != forkSrv.id
	// Nothing is reaped while the lock is held, so a child that has exited was either reaped
	// earlier or is registered by the time it is reaped.
	adopted := ok && !killed && pid > 0 && s.procs[pid] == 0 && unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil
	if adopted {
		s.procs[pid], s.meters[id] = id, newMeter(pid, forkSrv.base)
		unix.Setpgid(pid, pid) // no children yet; the group must exist to be killed
		if s.User == nil {     // otherwise the executor does both itself
			setMark(pid, markOf(s.Boot, id))
			s.Limits.Apply(pid)
			s.leaveProcesses(pid)
		}
	}
	s.mu.Unlock()
	if !ok {
		return
	}
	if !adopted {
		s.reportNotForked(id, timer)
		return
	}
	timer.Stop()
	s.out.put(message{Op: "started", ID: id, Pid: pid, Memory: forkSrv.base})
	s.watch(pid)
}

func (s *server) reportNotForked(id uint64, timer *time.Timer) {
	timer.Stop()
	s.out.put(message{Op: "notForked", ID: id})
}

// recordForkServerExit records the exit of a fork server. It returns false if id is not a fork
// server.
func (s *server) recordForkServerExit(id uint64, status ExitStatus) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	forkSrv := s.forkServers[id]
	delete(s.forkServers, id)
	if forkSrv != nil {
		forkSrv.reaped <- status
	}
	return forkSrv != nil
}

// markForkServerDead records that a process is being killed, if it is a fork server. The caller must
// hold mu.
func (s *server) markForkServerDead(id uint64) {
	if forkSrv := s.forkServers[id]; forkSrv != nil {
		forkSrv.dead = true
	}
}
