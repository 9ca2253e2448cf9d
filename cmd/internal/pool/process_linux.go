//go:build !portable

package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/prometheus/procfs"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// useOwnProcessGroup keeps Ctrl-C away from a command, and lets a timeout kill its children.
func useOwnProcessGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}

// process runs each worker on the launcher's machine. A file beside its log identifies the process, so
// that the next launcher finds it.
type process struct {
	*File
	logDir   logDir
	program  string
	statuses sync.Map // how this launcher's workers have exited, by job name
}

func newProcess(f *File) (_ driver, err error) {
	p := &process{File: f}
	if p.program, err = f.ownProgram(); err == nil {
		p.logDir, err = openLogDir(f)
	}
	return p, err
}

func (p *process) pidFile(name string) string { return filepath.Join(string(p.logDir), name+".pid") }

// identify returns a string that no other process on any machine has, or "" if it has exited.
func identify(pid int) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	var stat procfs.ProcStat
	proc, err := procfs.NewProc(pid)
	if err == nil {
		stat, err = proc.Stat()
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) || stat.State == "Z" {
		return "", nil
	}
	return fmt.Sprintf("%d %d %s", pid, stat.Starttime, boot), err
}

func (p *process) start(_ context.Context, name, ticket string) error {
	log, err := os.OpenFile(p.logDir.path(name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(p.program, "pools", "worker")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.dir, append(environ(), TicketVar+"="+ticket), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	identity, err := identify(cmd.Process.Pid)
	go func() {
		_ = cmd.Wait() // the state has the details
		p.statuses.Store(name, cmd.ProcessState.String())
	}()
	if err == nil {
		err = atomicfile.Write(p.pidFile(name), []byte(identity), atomicfile.Options{})
	}
	if err != nil {
		_ = cmd.Process.Kill() // no list would find it
	}
	return err
}

// find returns the ID of a job's process, or 0 if it has exited.
func (p *process) find(name string) (pid int, err error) {
	recorded, err := os.ReadFile(p.pidFile(name))
	if _, scanErr := fmt.Sscan(string(recorded), &pid); err != nil || scanErr != nil {
		return 0, err
	}
	if identity, err := identify(pid); err != nil || identity != string(recorded) {
		return 0, err
	}
	return pid, nil
}

func (p *process) list(_ context.Context, prefix string) (jobs []job, err error) {
	entries, err := os.ReadDir(string(p.logDir))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), ".pid")
		if !ok || !strings.HasPrefix(name, prefix) {
			continue
		}
		pid, err := p.find(name)
		if err != nil {
			return nil, err
		}
		j := job{Name: name, ID: name, State: pools.JobRunning}
		if pid == 0 { // the processes of its tasks may outlive it
			status, _ := p.statuses.Load(name)
			j.Reason, _ = status.(string)
			j.State = pools.JobStopped
		}
		jobs = append(jobs, j)
	}
	p.logDir.prune(p.Name, jobs)
	return jobs, nil
}

func (p *process) stop(_ context.Context, j job) error {
	pid, err := p.find(j.Name)
	if pid != 0 {
		return syscall.Kill(pid, syscall.SIGTERM) // a second signal kills a worker
	}
	if p.statuses.Delete(j.Name); err == nil {
		err = os.Remove(p.pidFile(j.Name))
	}
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

func (p *process) logs(_ context.Context, j job) (string, error) { return p.logDir.tail(j.Name) }
