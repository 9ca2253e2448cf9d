package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// ErrNotForked means that the fork server has failed to make a process. It can be started in another way.
var ErrNotForked = errors.New("the fork server has not forked the process")

// ErrGone means that the supervisor has ended, and everything that it had started.
var ErrGone = errors.New("the supervisor is gone and every execution with it")

// Settings are what a supervisor is told when it starts.
type Settings struct {
	Boot    string         // BootEnv of its processes, by which leftovers are recognised
	Scratch string         // the directory of its log
	Limits  confine.Limits // of each process but fork servers, because their forks would inherit what they have used of it
	User    *confine.User  // runs the processes; nil = the user of this program
	Groups  confine.Groups // for Process.Confine
	Grace   time.Duration  // between SIGTERM and SIGKILL for what Process.End ends, and for what a process leaves running; 0 = no SIGTERM
}

// Client is the node's side of a supervisor. mu guards the fields below it.
type Client struct {
	conn   *net.UnixConn
	cmd    *exec.Cmd
	boot   string
	groups confine.Groups
	down   chan struct{}
	gone   chan struct{}

	mu    sync.Mutex
	last  uint64
	procs map[uint64]*Process // whose end was not reported; nil = nothing begins any more

	forkServers map[uint64]func(ForkServerEvent, string)
	fenced      bool // the supervisor itself has said that everything is dead
}

// Start starts this program once more as a supervisor. That outlives this process until its last duty is done.
func Start(s Settings) (*Client, error) {
	s.Groups.Sweep()
	settings, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("the settings cannot be told to the supervisor: %w", err)
	}
	mine, theirs, err := controlPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	conn, err := controlConn(mine)
	if err != nil {
		return nil, err
	}
	// Not the node's own stderr: a program that waits for its end would wait for the supervisor.
	log, err := os.OpenFile(filepath.Join(s.Scratch, "guard.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("cannot open the log of the supervisor: %w", err)
	}
	defer log.Close()
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{processName}, Stderr: log, ExtraFiles: []*os.File{theirs},
		Env: append(confine.Environ(), bootEnv+"="+s.Boot, settingsEnv+"="+string(settings)),
		// Its own session: a Ctrl-C in the node's terminal is not for it.
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		conn.Close()
		return nil, fmt.Errorf("cannot start the supervisor: %w", err)
	}
	c := &Client{
		conn: conn, cmd: cmd, boot: s.Boot, groups: s.Groups, down: make(chan struct{}), gone: make(chan struct{}),
		procs: map[uint64]*Process{}, forkServers: map[uint64]func(ForkServerEvent, string){},
	}
	go c.listen()
	return c, nil
}

// Down is closed when nothing that the supervisor has started is alive, and every end was reported.
func (c *Client) Down() <-chan struct{} { return c.down }

// Gone is closed when the supervisor itself has ended. That may be a while after Down, because it makes its statement.
func (c *Client) Gone() <-chan struct{} { return c.gone }

// PID gives the number that the supervisor has in the system.
func (c *Client) PID() int { return c.cmd.Process.Pid }

// Kill kills the supervisor itself, and with it everything that it has started.
func (c *Client) Kill() { c.cmd.Process.Kill() }

// AliveUntil says when processes with a lease end, in nanoseconds of Boottime, unless it is called again before. 0 = never.
func (c *Client) AliveUntil(boottime int64) { c.send(message{Op: "alive", Until: boottime}, nil) }

// SetPeers replaces the list of peers that may hear the supervisor's statement, in this order.
func (c *Client) SetPeers(peers []Statement) { c.send(message{Op: "peers", Peers: peers}, nil) }

// KillAll kills every process that the supervisor has started.
func (c *Client) KillAll() { c.send(message{Op: "killall"}, nil) }

// Quit kills every process that the supervisor has started, and ends the supervisor without a statement.
func (c *Client) Quit() { c.send(message{Op: "quit"}, nil) }

// Busy says whether the end of some process has not been reported yet.
func (c *Client) Busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.procs) > 0
}

// Spawn starts a process and returns when it has started. The function ended is called once, from another goroutine, when the process is reaped
// and nothing that it had started is alive.
func (c *Client) Spawn(spec Spec, ended func(ExitStatus)) (*Process, error) {
	p := &Process{client: c, started: make(chan error, 1), done: make(chan message, 1), over: make(chan struct{}), ended: ended}
	c.mu.Lock()
	if c.procs == nil {
		c.mu.Unlock()
		return nil, ErrGone
	}
	c.last++
	p.id = c.last
	c.procs[p.id] = p
	c.mu.Unlock()
	m := message{Op: "spawn", ID: p.id, Argv: spec.Argv, Env: spec.Env, Dir: spec.Dir}
	if spec.From != 0 {
		m = message{Op: "fork", ID: p.id, From: spec.From}
	}
	if err := c.send(m, spec.Files); err != nil {
		c.take(p.id)
		return nil, err
	}
	if err := <-p.started; err != nil {
		c.take(p.id)
		return nil, err
	}
	return p, nil
}

// ForkServerEvent is what the supervisor tells of a fork server.
type ForkServerEvent string

// The events of a fork server. The text of the last two is the reason.
const (
	ForkServerReady   ForkServerEvent = "forkServerReady"
	ForkServerRefused ForkServerEvent = "forkServerRefused" // what it has imported must not be forked
	ForkServerEnded   ForkServerEvent = "forkServerEnded"   // always the last event
)

// StartForkServer starts a process of our SDK that makes others out of itself, for Spec.From. The function hear is called for each event, unless
// the supervisor ends before. It may block the client for a moment only.
func (c *Client) StartForkServer(argv, env []string, dir string, hear func(ForkServerEvent, string)) (uint64, error) {
	c.mu.Lock()
	c.last++
	id := forkServerIDs + c.last
	c.forkServers[id] = hear
	c.mu.Unlock()
	err := c.send(message{Op: "forkServer", ID: id, Argv: argv, Env: env, Dir: dir}, nil)
	if err != nil {
		c.mu.Lock()
		delete(c.forkServers, id)
		c.mu.Unlock()
	}
	return id, err
}

// KillForkServer kills a fork server. ForkServerEnded follows.
func (c *Client) KillForkServer(id uint64) { c.send(message{Op: "kill", ID: id}, nil) }

// DropForkServer kills a fork server of which no more events are wanted.
func (c *Client) DropForkServer(id uint64) {
	c.mu.Lock()
	delete(c.forkServers, id)
	c.mu.Unlock()
	c.KillForkServer(id)
}

// send never blocks for long: a supervisor that does not read is killed, and its children with it.
func (c *Client) send(m message, files []*os.File) error {
	err := sendMessage(c.conn, m, files, 2*time.Second)
	if err != nil && !errors.Is(err, errTooLong) {
		c.Kill()
	}
	return err
}

func (c *Client) take(id uint64) *Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.procs[id]
	delete(c.procs, id)
	return p
}

// listen is the only goroutine of the client. It ends when the supervisor has.
func (c *Client) listen() {
	buf := make([]byte, maxPacket)
	for {
		n, _, _, _, err := c.conn.ReadMsgUnix(buf, nil)
		if err != nil || n == 0 {
			break
		}
		if m, _, err := parsePacket(buf[:n], nil); err == nil {
			c.hear(m)
		}
	}
	c.conn.Close()
	c.mu.Lock()
	fenced := c.fenced
	c.mu.Unlock()
	if !fenced {
		c.sweep()
		c.bury()
	}
	c.cmd.Wait()
	close(c.gone)
}

func (c *Client) hear(m message) {
	switch m.Op {
	case string(ForkServerReady), string(ForkServerRefused), string(ForkServerEnded):
		event := ForkServerEvent(m.Op)
		c.mu.Lock()
		hear := c.forkServers[m.ID]
		if event == ForkServerEnded {
			delete(c.forkServers, m.ID)
		}
		c.mu.Unlock()
		if hear != nil {
			hear(event, m.Text)
		}
	case "notForked":
		c.mu.Lock()
		p := c.procs[m.ID]
		c.mu.Unlock()
		if p != nil {
			p.started <- ErrNotForked
		}
	case "started", "failed":
		c.mu.Lock()
		p := c.procs[m.ID]
		if m.Op == "failed" {
			delete(c.procs, m.ID)
		}
		c.mu.Unlock()
		if p == nil {
			return
		}
		p.pid, p.base = m.Pid, m.Memory
		if m.Op == "failed" {
			p.started <- errors.New(m.Text)
			return
		}
		p.live = true
		p.started <- nil
	case "done":
		c.mu.Lock()
		p := c.procs[m.ID]
		c.mu.Unlock()
		if p != nil {
			p.done <- m
		}
	case "exited":
		if p := c.take(m.ID); p != nil && m.Status != nil {
			p.used = m.Status.Used
			close(p.over)
			if !p.live { // it ended so soon that its end was reported before its start
				p.live = true
				p.started <- nil
			}
			p.ended(*m.Status)
		}
	case "fenced":
		c.mu.Lock()
		c.fenced = true
		c.mu.Unlock()
		c.bury()
	}
}

// bury reports the end of everything that is left, and lets nothing new begin.
func (c *Client) bury() {
	c.mu.Lock()
	procs := c.procs
	c.procs = nil
	c.mu.Unlock()
	for _, p := range procs {
		close(p.over)
		if !p.live {
			p.started <- ErrGone
			continue
		}
		p.ended(ExitStatus{Signal: int(unix.SIGKILL), Gone: true})
	}
	close(c.down)
}

// sweep ends what a supervisor that was killed may have left. PDEATHSIG ends only the leaders of its groups.
func (c *Client) sweep() {
	if c.boot == "" {
		return
	}
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if n, err := sweepOnce(startedBy(c.boot)); err != nil || n == 0 {
			return
		}
	}
}
