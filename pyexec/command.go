package pyexec

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// ErrKilled means that a command was ended by a signal, which says nothing about its input.
var ErrKilled = errors.New("the process was stopped")

// RunCommand runs a program as the pool's user, with the priority and within the reserves of an
// execution, and returns its output. argv[0] is an absolute path, and env is added to the environment.
func (p *Pool) RunCommand(ctx context.Context, dir string, env []string, argv ...string) (output []byte, err error) {
	out, err := pipes.NewCapture(64 << 10)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	spec := supervisor.Spec{Argv: argv, Env: append(p.cfg.User.Environment(), env...), Dir: dir, Unlimited: true}
	status, err := p.supervision.runProcess(ctx, spec, out, out)
	switch {
	case errors.Is(err, supervisor.ErrExited), errors.Is(err, ErrStopped):
		return nil, fmt.Errorf("%w: %w", ErrKilled, err)
	case err != nil:
		return nil, err
	case status.Signal != 0:
		err = fmt.Errorf("%w (%s)", ErrKilled, status.Explain(confine.Limits{}))
	case status.Failed():
		err = errors.New(status.String())
	}
	return out.Bytes(), err
}

// runProcess runs a process that is no executor until it exits or ctx is done.
func (sv *supervision) runProcess(
	ctx context.Context,
	spec supervisor.Spec,
	stdout, stderr *pipes.Capture,
) (s supervisor.ExitStatus, err error) {
	sv.mu.Lock()
	sup, state := sv.supervisor, sv.state
	if state == stateRunning {
		sv.wg.Add(1)
		defer sv.wg.Done()
	}
	sv.mu.Unlock()
	if state != stateRunning {
		return s, ErrStopped
	}
	exited := make(chan supervisor.ExitStatus, 1)
	spec.Files = []*os.File{sv.null, stdout.Writer, stderr.Writer}
	spec.HasJob = true
	proc, err := sup.Spawn(spec, func(s supervisor.ExitStatus) { exited <- s })
	if err != nil {
		return s, err
	}
	if stdout.Start(); stderr != stdout {
		stderr.Start()
	}
	select {
	case s = <-exited:
	case <-ctx.Done():
		proc.Kill()
		<-exited
		return s, context.Cause(ctx)
	}
	if s.Fenced {
		return s, supervisor.ErrExited
	}
	return s, nil
}
