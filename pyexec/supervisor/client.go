package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/platform"
	"golang.org/x/sys/unix"
)

// ErrNotForked means that the fork server failed to create a process. The caller can start the
// process another way.
var ErrNotForked = errors.New("the fork server failed to fork the process")

// ErrExited means that the supervisor and all its processes have exited.
var ErrExited = errors.New("the supervisor has exited, terminating all executions")

// Settings configure a supervisor at startup.
type Settings struct {
	Boot    string         // BootEnv of its processes, which identifies leftovers
	Scratch string         // the directory of its files
	Limits  confine.Limits // per process, except fork servers, whose forks would inherit their usage
	User    *confine.User  // the user that runs the processes; nil for the current user
	Groups  confine.Groups // for Process.Confine
	Grace   time.Duration  // between SIGTERM and SIGKILL, for Process.Terminate and leftover subprocesses; 0 for no SIGTERM
	// PauseLimit is how long a process may be paused before it is killed.
	PauseLimit time.Duration
	// Reserves are what its processes must leave to the node.
	Reserves confine.Reserves
	// Secondary is as in pyexec.Config.
	Secondary bool `json:"-"`

	// OnSIGTERM, if set, is called when every process of the job has got SIGTERM.
	OnSIGTERM func() `json:"-"`
}

// Client is the node's side of a supervisor. mu guards the fields below it.
type Client struct {
	conn    *channel
	cmd     *exec.Cmd
	boot    string
	scratch string
	groups  confine.Groups
	down    chan struct{}
	exited  chan struct{}

	onSIGTERM func()

	mu     sync.Mutex
	lastID uint64
	procs  map[uint64]*Process // processes whose exit has not been reported; nil once no more may start

	forkServers map[uint64]func(ForkServerEvent, string)
	syncs       map[uint64]chan struct{} // the calls of Sync that are waiting
	fenced      bool                     // the supervisor has reported that everything is dead
}

// Start re-executes this program as a supervisor. The supervisor outlives this process until it has
// finished its work.
func Start(s Settings) (*Client, error) {
	if err := checkSystem(); err != nil {
		return nil, err
	}
	env := confine.Environ()
	if s.Secondary {
		env = confine.SafeEnviron()
	} else {
		s.Groups.Sweep() // it would remove the new cgroups of another supervisor
	}
	settings, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the supervisor settings: %w", err)
	}
	program, err := platform.Executable()
	if err != nil {
		return nil, fmt.Errorf("cannot start the supervisor: %w", err)
	}
	localEnd, childEnd, err := controlPair()
	if err != nil {
		return nil, err
	}
	defer childEnd.Close()
	conn, err := newChannel(localEnd)
	if err != nil {
		return nil, err
	}
	// Do not use the node's stderr. Otherwise a program that reads it until EOF would block until
	// the supervisor exits.
	log, err := os.OpenFile(filepath.Join(s.Scratch, "guard.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		conn.close()
		return nil, fmt.Errorf("cannot open the supervisor log: %w", err)
	}
	defer log.Close()
	cmd := &exec.Cmd{
		Path: program, Args: []string{processName}, Stderr: log, ExtraFiles: []*os.File{childEnd},
		Env: append(env, bootEnv+"="+s.Boot, settingsEnv+"="+string(settings)),
		// Use a separate session, so that Ctrl-C in the node's terminal does not reach it.
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		conn.close()
		return nil, fmt.Errorf("cannot start the supervisor: %w", err)
	}
	c := &Client{
		conn: conn, cmd: cmd, boot: s.Boot, scratch: s.Scratch, groups: s.Groups, down: make(chan struct{}), exited: make(chan struct{}),
		procs: map[uint64]*Process{}, forkServers: map[uint64]func(ForkServerEvent, string){}, onSIGTERM: s.OnSIGTERM,
		syncs: map[uint64]chan struct{}{},
	}
	go c.listen()
	return c, nil
}

// Down returns a channel that is closed when none of the supervisor's processes is alive and every
// exit has been reported.
func (c *Client) Down() <-chan struct{} { return c.down }

// Exited returns a channel that is closed when the supervisor itself has exited. That may be a
// while after Down, because it sends its death report first.
func (c *Client) Exited() <-chan struct{} { return c.exited }

// PID returns the supervisor's process ID.
func (c *Client) PID() int { return c.cmd.Process.Pid }

// Kill kills the supervisor itself, and with it everything that it has started.
func (c *Client) Kill() { c.cmd.Process.Kill() }

// AliveUntil sets the deadline, in nanoseconds of Boottime, at which the leases of processes
// expire unless a later call extends the deadline. Zero means no deadline.
func (c *Client) AliveUntil(boottime int64) { c.send(message{Op: "alive", Until: boottime}, nil) }

// Sync returns a channel that is closed when the supervisor has acted on all earlier requests. The
// processes that those kill or pause can no longer run, although a system call may delay their exit.
func (c *Client) Sync() <-chan struct{} {
	done := make(chan struct{})
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.syncs[id] = done
	c.mu.Unlock()
	c.send(message{Op: "sync", ID: id}, nil)
	return done
}

// SetPeers replaces the ordered list of peers that may receive the supervisor's death report.
func (c *Client) SetPeers(peers []DeathReport) { c.send(message{Op: "peers", Peers: peers}, nil) }

// KillAll kills every process that the supervisor has started.
func (c *Client) KillAll() { c.send(message{Op: "killall"}, nil) }

// Quit kills every process that the supervisor has started, and stops the supervisor without a
// death report.
func (c *Client) Quit() { c.send(message{Op: "quit"}, nil) }

// Busy reports whether any process's exit has not been reported yet.
func (c *Client) Busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.procs) > 0
}

// Spawn starts a process and returns when it has started. onExit is called once, from another
// goroutine, when the process has been reaped and none of its descendants is alive.
func (c *Client) Spawn(spec Spec, onExit func(ExitStatus)) (*Process, error) {
	p := &Process{client: c, started: make(chan error, 1), done: make(chan message, 1), exited: make(chan struct{}), onExit: onExit, onChildOOM: spec.OnChildOOM, onPause: spec.OnPause}
	c.mu.Lock()
	if c.procs == nil {
		c.mu.Unlock()
		return nil, ErrExited
	}
	c.lastID++
	p.id = c.lastID
	c.procs[p.id] = p
	c.mu.Unlock()
	m := message{Op: "spawn", ID: p.id, Argv: spec.Argv, Env: spec.Env, Dir: spec.Dir, HasJob: spec.HasJob, Unlimited: spec.Unlimited}
	if spec.ForkServerID != 0 {
		m = message{Op: "fork", ID: p.id, ForkServerID: spec.ForkServerID}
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

// forkServerIDBase is greater than every executor ID.
const forkServerIDBase = uint64(1) << 62

// ForkServerEvent is an event that the supervisor reports for a fork server.
type ForkServerEvent string

// Fork server events. The accompanying string is the JSON of the log files for the first, and the
// reason for the others.
const (
	ForkServerReady   ForkServerEvent = "forkServerReady"
	ForkServerRefused ForkServerEvent = "forkServerRefused" // its imports are not safe to fork
	ForkServerEnded   ForkServerEvent = "forkServerEnded"   // always the last event
)

// StartForkServer starts an SDK process that forks other processes (see Spec.ForkServerID). onEvent
// is called for each event, unless the supervisor exits first. It blocks the client, so it must
// return quickly.
func (c *Client) StartForkServer(argv, env []string, dir string, onEvent func(ForkServerEvent, string)) (uint64, error) {
	c.mu.Lock()
	c.lastID++
	id := forkServerIDBase + c.lastID
	c.forkServers[id] = onEvent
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

// DropForkServer kills a fork server and stops reporting its events.
func (c *Client) DropForkServer(id uint64) {
	c.mu.Lock()
	delete(c.forkServers, id)
	c.mu.Unlock()
	c.KillForkServer(id)
}

// send sends a message to the supervisor. It never blocks for long: a supervisor that does not read
// is killed, along with its children.
func (c *Client) send(m message, files []*os.File) error {
	err := c.conn.send(m, files, 2*time.Second)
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

// listen is the client's only goroutine. It returns when the supervisor has exited.
func (c *Client) listen() {
	for {
		m, _, err := c.conn.receive(time.Time{})
		if err == nil {
			c.handleMessage(m)
		} else if !errors.Is(err, errBadMessage) {
			break
		}
	}
	c.conn.close()
	c.mu.Lock()
	fenced := c.fenced
	c.mu.Unlock()
	if !fenced {
		c.sweep()
		c.reportAllExited()
	}
	c.cmd.Wait()
	close(c.exited)
}

func (c *Client) handleMessage(m message) {
	switch m.Op {
	case string(ForkServerReady), string(ForkServerRefused), string(ForkServerEnded):
		event := ForkServerEvent(m.Op)
		c.mu.Lock()
		onEvent := c.forkServers[m.ID]
		if event == ForkServerEnded {
			delete(c.forkServers, m.ID)
		}
		c.mu.Unlock()
		if onEvent != nil {
			onEvent(event, m.Text)
		}
	case "synced":
		c.mu.Lock()
		close(c.syncs[m.ID])
		delete(c.syncs, m.ID)
		c.mu.Unlock()
	case "sigterm":
		if c.onSIGTERM != nil {
			go c.onSIGTERM()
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
	case "activity", "childOOM", "paused", "heldLock":
		c.mu.Lock()
		p := c.procs[m.ID]
		c.mu.Unlock()
		switch {
		case p == nil:
		case m.Op == "activity":
			p.activity.Store(new(m.Activity))
		case m.Op == "paused":
			p.onPause()
		case m.Op == "heldLock":
			p.hasHeldLock.Store(true)
		case p.onChildOOM != nil:
			p.onChildOOM(m.Memory)
		}
	case "done":
		c.mu.Lock()
		p := c.procs[m.ID]
		c.mu.Unlock()
		if p != nil {
			p.done <- m
		}
	case "exited":
		if p := c.take(m.ID); p != nil && m.Status != nil {
			p.usage = m.Status.Usage
			close(p.exited)
			if !p.live { // it exited so quickly that its exit was reported before its start
				p.live = true
				p.started <- nil
			}
			p.onExit(*m.Status)
		}
	case "fenced":
		c.mu.Lock()
		c.fenced = true
		c.mu.Unlock()
		c.reportAllExited()
	}
}

// reportAllExited reports the exit of all remaining processes and prevents new ones from starting.
func (c *Client) reportAllExited() {
	c.mu.Lock()
	procs := c.procs
	c.procs = nil
	c.mu.Unlock()
	for _, p := range procs {
		close(p.exited)
		if !p.live {
			p.started <- ErrExited
			continue
		}
		p.onExit(ExitStatus{Signal: int(unix.SIGKILL), Fenced: true})
	}
	close(c.down)
}

// sweep kills the processes that a killed supervisor may have left behind. PDEATHSIG kills only the
// process group leaders.
func (c *Client) sweep() {
	if c.boot == "" {
		return
	}
	for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if n, err := sweepBoot(c.scratch, c.boot); err != nil || n == 0 {
			return
		}
	}
}
