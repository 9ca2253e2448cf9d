package localmesh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// Node is one process of the mesh.
type Node struct {
	Name    string
	HTTP    string // host:port
	Gossip  string
	LogFile string
	Client  *client.Client

	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited
	err  error         // exit error; valid once done is closed
}

// PID returns the process ID.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the exit error of the process, or nil for status 0. It is valid once Done is closed.
func (n *Node) Err() error { return n.err }

// Signal sends a signal to the process, unless it has exited.
func (n *Node) Signal(s os.Signal) error {
	select {
	case <-n.done:
		return os.ErrProcessDone
	default:
		return n.cmd.Process.Signal(s)
	}
}

// Tail returns the last lines of the node's log.
func (n *Node) Tail(lines int) string {
	f, err := os.Open(n.LogFile)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	const window = 32 << 10
	if info, err := f.Stat(); err == nil && info.Size() > window {
		if _, err := f.Seek(-window, io.SeekEnd); err != nil {
			return ""
		}
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return ""
	}
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return strings.Join(all[max(len(all)-lines, 0):], "\n")
}

// starter starts processes from a single OS thread that lives as long as they do, because the
// parent-death signal (Pdeathsig) is tied to the thread that started the child.
type starter struct {
	jobs chan func()
	done sync.WaitGroup
}

func newStarter() *starter {
	s := &starter{jobs: make(chan func())}
	s.done.Go(func() {
		runtime.LockOSThread()
		for f := range s.jobs {
			f()
		}
	})
	return s
}

func (s *starter) do(f func() error) error {
	result := make(chan error)
	s.jobs <- func() { result <- f() }
	return <-result
}

func (s *starter) stop() {
	close(s.jobs)
	s.done.Wait()
}

// start runs argv with its output redirected to the node's log file. The process gets its own
// process group, so that Ctrl-C reaches only its parent, and it dies with the parent.
func (s *starter) start(n *Node, program string, argv, env []string) error {
	if program == "" {
		var err error
		if program, err = os.Executable(); err != nil {
			return fmt.Errorf("locate the current executable: %w", err)
		}
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", n.Name, err)
	}
	defer func() { _ = log.Close() }()
	n.cmd = &exec.Cmd{
		Path: program, Args: argv, Env: append(os.Environ(), env...), Stdout: log, Stderr: log,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	release, err := tieToParent(n.cmd)
	if err != nil {
		return fmt.Errorf("start node %s: %w", n.Name, err)
	}
	if err := s.do(n.cmd.Start); err != nil {
		release()
		return fmt.Errorf("start node %s: %w", n.Name, err)
	}
	n.done = make(chan struct{})
	go func() {
		n.err = n.cmd.Wait()
		release()
		close(n.done)
	}()
	return nil
}

// checkLogWritable returns an error if the node's log cannot be written, in which case the log does
// not say why the node has exited.
func (n *Node) checkLogWritable() error {
	log, err := os.OpenFile(n.LogFile, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = log.WriteString("\n")
	return errors.Join(err, log.Close())
}

// stop sends SIGTERM to the process and kills it after grace. It returns an error if the process
// was running and did not exit cleanly.
func (n *Node) stop(ctx context.Context, grace time.Duration) error {
	if err := n.Signal(syscall.SIGTERM); errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	t := time.NewTimer(grace)
	defer t.Stop()
	select {
	case <-n.done:
		if n.err != nil {
			return fmt.Errorf("node %s exited with %w; last lines of its log:\n%s", n.Name, n.err, indent(n.Tail(10)))
		}
		return nil
	case <-t.C:
	case <-ctx.Done():
	}
	_ = n.Signal(syscall.SIGKILL)
	<-n.done
	return fmt.Errorf("node %s did not stop and was killed; last lines of its log:\n%s", n.Name, indent(n.Tail(10)))
}

func indent(text string) string {
	var b bytes.Buffer
	for _, l := range strings.Split(text, "\n") {
		b.WriteString("  " + l + "\n")
	}
	return strings.TrimRight(b.String(), "\n")
}
