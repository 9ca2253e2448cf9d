package pool

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/scheduler/pools"
)

type job = pools.PoolJob

// driver controls the jobs of one engine.
type driver interface {
	// start submits a job that runs 'coflux pools worker' with the ticket. After an error, the job may
	// exist.
	start(ctx context.Context, name, ticket string) error
	// list returns all jobs whose names have the prefix. It fails if it cannot be sure.
	list(ctx context.Context, prefix string) ([]job, error)
	// stop ends a job, or removes what is left of one that has ended. It is idempotent.
	stop(ctx context.Context, j job) error
	// logs returns the last lines that a job has printed.
	logs(ctx context.Context, j job) (string, error)
}

const (
	// driverTimeout limits each call of a driver.
	driverTimeout = pools.SubmitTimeout * time.Millisecond
	// logLines is the number of lines that are read from the end of a job's output.
	logLines = 20
)

func newDriver(f *File, log hclog.Logger) (driver, error) {
	switch f.Spec.Driver {
	case "slurm":
		return newSlurm(f)
	case "kubernetes":
		return &kubernetes{File: f}, nil
	case "podman", "docker":
		return &container{File: f, log: log}, nil
	case "process":
		return newProcess(f)
	}
	return &program{f}, nil
}

// command is a program that a driver runs, without a shell.
type command struct {
	args  []string
	stdin string
	// env is added to the environment. Variables that start with one of dropEnv are removed.
	env, dropEnv []string
	// withStderr includes stderr in the output.
	withStderr bool
}

// environ returns the launcher's environment without its secrets and its connection settings, which
// engines such as Slurm pass on to their jobs.
func environ(dropPrefixes ...string) []string {
	dropPrefixes = append(dropPrefixes, "COFLUX_HOST=", "COFLUX_MESH_SECRET=", "COFLUX_TOKEN=", "COFLUX_JOIN_TOKEN=", TicketVar, "CREDENTIALS_DIRECTORY=")
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return slices.ContainsFunc(dropPrefixes, func(prefix string) bool { return strings.HasPrefix(v, prefix) })
	})
}

// run runs a command in the directory of the pool file, and returns its output.
func (f *File) run(ctx context.Context, c command) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.args[0], c.args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdin = f.dir, append(environ(c.dropEnv...), c.env...), strings.NewReader(c.stdin)
	if cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &stdout, &stderr, time.Second; c.withStderr {
		cmd.Stderr = &stdout
	}
	useOwnProcessGroup(cmd)
	name := filepath.Base(c.args[0])
	switch err := cmd.Run(); {
	case err == nil || errors.Is(err, exec.ErrWaitDelay): // a child has kept the output open
		return stdout.String(), nil
	case ctx.Err() != nil:
		return "", fmt.Errorf("%s did not finish in time", name)
	case cmd.ProcessState == nil:
		return "", fmt.Errorf("cannot run %s: %w", name, err)
	default:
		message := cmp.Or(strings.TrimSpace(stderr.String()), strings.TrimSpace(stdout.String()), "no output")
		return "", fmt.Errorf("%s failed (%w): %s", name, err, redact(strings.ReplaceAll(lastLines(message, 3), "\n", "; ")))
	}
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// ownProgram returns the coflux program for jobs that see the launcher's file system.
func (f *File) ownProgram() (string, error) {
	if f.program != "" {
		return f.program, nil
	}
	return os.Executable()
}
