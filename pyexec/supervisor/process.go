package supervisor

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// Spec says how a process is started.
type Spec struct {
	Argv  []string // Argv[0] is an absolute path
	Env   []string // added to the environment of this program, which has no secrets then
	Dir   string
	Files []*os.File // its descriptors 0, 1, 2, ...; the caller keeps and closes its own copies

	// From is the fork server that makes the process, which needs only Files then. 0 = it is started.
	From uint64
}

// Process is a process that the supervisor has started, the leader of a group of its own.
type Process struct {
	client  *Client
	id      uint64
	pid     int
	live    bool // its start was reported; owned by Client.listen
	started chan error
	base    int64
	done    chan message  // the answer to ask
	over    chan struct{} // closed at its end, when used is set
	used    Usage
	ended   func(ExitStatus)
}

// PID gives the number that the process has in the system.
func (p *Process) PID() int { return p.pid }

// Alive says whether the end of the process has not been reported yet.
func (p *Process) Alive() bool {
	p.client.mu.Lock()
	defer p.client.mu.Unlock()
	return p.client.procs[p.id] == p
}

// Kill sends SIGKILL to the group of the process.
func (p *Process) Kill() { p.client.send(message{Op: "kill", ID: p.id}, nil) }

// End sends SIGTERM to the group of the process, and SIGKILL when Settings.Grace is over.
func (p *Process) End() { p.client.send(message{Op: "end", ID: p.id}, nil) }

// Lease begins or changes the lease of the process: it ends by so much later than Client.AliveUntil says. Without a lease it does not end then.
func (p *Process) Lease(extra time.Duration) {
	p.client.send(message{Op: "lease", ID: p.id, Extra: int64(extra)}, nil)
}

// Confine puts the process, and everything that it will start, into a control group. memory bounds the group, in bytes, and processors is its weight
// when they are short; 0 = no limit, and the weight of one. It returns when that is done. Its error says why it is not possible.
func (p *Process) Confine(memory int64, processors float64) error {
	if p.client.groups.Dir == "" {
		return errors.New(p.client.groups.Why)
	}
	_, err := p.ask(message{Op: "confine", ID: p.id, Memory: memory, Processors: processors})
	return err
}

// Measure gives what the process has used so far, or until its end.
func (p *Process) Measure() Usage {
	used, _ := p.ask(message{Op: "measure", ID: p.id}) // without a supervisor, nothing is known
	return used
}

// Base is the resident memory, in bytes, that the process had at its start and that is not its own.
func (p *Process) Base() int64 { return p.base }

// EndStrays ends what the process has started and left in other groups and sessions. It returns when nothing of that is alive.
func (p *Process) EndStrays() error {
	_, err := p.ask(message{Op: "endStrays", ID: p.id})
	return err
}

// ask waits for the supervisor's answer, or for the end of the process. One question is asked at a time.
func (p *Process) ask(m message) (Usage, error) {
	if err := p.client.send(m, nil); err != nil {
		return Usage{}, err
	}
	select {
	case answer := <-p.done:
		if answer.Text != "" {
			return Usage{}, errors.New(answer.Text)
		}
		return answer.Used, nil
	case <-p.over:
		return p.used, nil
	}
}

// ExitStatus says how a process has ended.
type ExitStatus struct {
	Code   int  `json:"code"`
	Signal int  `json:"signal,omitempty"`
	Gone   bool `json:"gone,omitempty"` // its lease had run out, or the supervisor has ended and everything with it

	CPU int64 `json:"cpu,omitempty"` // seconds of processor time, with that of the children that it has waited for
	OOM bool  `json:"oom,omitempty"` // the kernel ended some process at about that time because memory was short

	Over bool `json:"over,omitempty"` // the kernel ended it because it was over the limit of Confine

	Used Usage `json:"used,omitzero"`

	Left []string `json:"left,omitempty"` // the commands of processes that it had left running, and that were ended
}

// Failed says whether the process has ended in any other way than with exit status 0.
func (s ExitStatus) Failed() bool { return s.Code != 0 || s.Signal != 0 || s.Gone }

func (s ExitStatus) String() string {
	if s.Signal != 0 {
		return fmt.Sprintf("killed by signal %d, %s", s.Signal, syscall.Signal(s.Signal))
	}
	return fmt.Sprintf("exit status %d", s.Code)
}

// Explain says how the process has ended, and why if the limits or a lack of memory may have caused it.
func (s ExitStatus) Explain(l confine.Limits) string {
	killed := s.Signal == int(unix.SIGKILL)
	switch {
	case s.Signal == int(unix.SIGXCPU) && l.CPU == 0: // it has bounded itself
		return fmt.Sprintf("%s: it has used all of its processor time", s)
	case s.Signal == int(unix.SIGXCPU), killed && l.CPU > 0 && s.CPU >= l.CPU:
		return fmt.Sprintf("%s: it has used all of its processor time, the limit cpu is %d s", s, l.CPU)
	case s.Over:
		return fmt.Sprintf("%s: with all that it had started it has used more memory than its limit of %d MiB", s, l.Memory>>20)
	case killed && s.OOM:
		return fmt.Sprintf("%s: the kernel ended a process at that time because memory was short, probably this one", s)
	}
	return s.String()
}
