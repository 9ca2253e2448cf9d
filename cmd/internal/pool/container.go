package pool

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// container runs each worker with Podman or Docker. The ticket passes through the CLI's environment.
type container struct {
	*File
	log hclog.Logger
	// lacksCPULimits reports that the engine has refused --cpus.
	lacksCPULimits bool
}

// noCPUController matches the errors of crun, runc and Docker if the user has no cgroup controller for
// CPUs, which systemd delegates only since version 252. 'podman info' does not report that reliably.
var noCPUController = regexp.MustCompile("controller `cpu` is not available|cpu\\.max.*(?i:no such file|permission denied)|NanoCPUs can not be set")

func (c *container) start(ctx context.Context, name, ticket string) error {
	err := c.runContainer(ctx, name, ticket)
	if err == nil || c.lacksCPULimits || !noCPUController.MatchString(err.Error()) {
		return err
	}
	c.lacksCPULimits = true
	c.log.Warn("the containers get no CPU limit, because this user cannot set one: add cpu to Delegate= in systemd's user@.service", "error", err)
	_ = c.stop(ctx, job{ID: name, State: pools.JobPending}) // it has not started, and may not exist
	return c.runContainer(ctx, name, ticket)
}

func (c *container) runContainer(ctx context.Context, name, ticket string) error {
	// A pull could outlast the timeout of every attempt.
	args := []string{c.driver, "run", "--detach", "--pull=never", fmt.Sprintf("--stop-timeout=%d", c.stopSeconds()), "--no-healthcheck", "--entrypoint=" + cmp.Or(c.program, "coflux")}
	if n := c.Spec.Resources[state.ResourceCPU]; n > 0 && !c.lacksCPULimits {
		args = append(args, fmt.Sprintf("--cpus=%d", n/state.AmountUnit))
	}
	if n := c.Spec.Resources[state.ResourceMemory]; n > 0 {
		args = append(args, fmt.Sprintf("--memory=%d", n/state.AmountUnit), fmt.Sprintf("--memory-swap=%d", n/state.AmountUnit))
	}
	if c.driver == "podman" { // Docker has no such flag, so only the worker and the launcher enforce the limit
		args = append(args, fmt.Sprintf("--timeout=%d", c.Spec.TimeLimit/1000))
	}
	args = append(append(args, c.args...), "--name="+name, "--restart=no", "--env="+TicketVar, c.image, "pools", "worker")
	_, err := c.run(ctx, command{args: args, env: []string{TicketVar + "=" + ticket}})
	return err
}

func (c *container) list(ctx context.Context, prefix string) (jobs []job, err error) {
	output, err := c.run(ctx, command{args: []string{c.driver, "ps", "--all", "--filter=name=" + prefix, "--format={{.Names}} {{.Status}}"}})
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(output) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			return nil, fmt.Errorf("%s has printed an unexpected line: %.200q", c.driver, line)
		}
		j := job{Name: fields[0], ID: fields[0], State: pools.JobRunning}
		switch strings.ToLower(fields[1]) {
		case "created", "configured", "initialized":
			j.State = pools.JobPending
		case "exited":
			j.State, j.Reason = pools.JobExited, strings.Join(fields[1:min(len(fields), 3)], " ") // Exited (1)
		case "dead":
			j.State, j.Reason = pools.JobStopped, "Dead"
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

func (c *container) stop(ctx context.Context, j job) error {
	args := []string{c.driver, "rm", "--force", "--volumes", j.ID}
	if j.State == pools.JobRunning {
		args = []string{c.driver, "stop", j.ID}
	}
	_, err := c.run(ctx, command{args: args})
	return err
}

func (c *container) logs(ctx context.Context, j job) (string, error) {
	return c.run(ctx, command{args: []string{c.driver, "logs", "--tail=" + strconv.Itoa(logLines), j.ID}, withStderr: true})
}
