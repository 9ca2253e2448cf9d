package pool

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// slurm runs each worker as a batch job. The ticket is in the script, which other users cannot read.
type slurm struct {
	*File
	logDir  logDir
	program string
}

func newSlurm(f *File) (_ *slurm, err error) {
	s := &slurm{File: f}
	if s.program, err = f.ownProgram(); err == nil {
		s.logDir, err = openLogDir(f)
	}
	return s, err
}

var bourneShell = regexp.MustCompile(`^#!.*[/ ](ba|da|k|z)?sh\b`)

// checkBatchScript returns an error if lines for a Bourne shell cannot be added to a template.
func checkBatchScript(text string) error {
	if strings.HasPrefix(text, "#!") && !bourneShell.MatchString(text) {
		return errors.New("must be a script for sh, bash, ksh or zsh")
	}
	return nil
}

// script returns the template with the ticket before its first command, and the worker after its last.
func (s *slurm) script(ticket string) string {
	text := s.text + "\n"
	if !strings.HasPrefix(text, "#!") {
		text = "#!/bin/bash\n" + text
	}
	header := 0 // sbatch reads #SBATCH lines up to the first command
	for line := range strings.Lines(text) {
		if trimmed := strings.TrimSpace(line); trimmed != "" && trimmed[0] != '#' {
			break
		}
		header += len(line)
	}
	return fmt.Sprintf("%s{ export %s=%s %s=\"$(date +%%s)\"; } 2>/dev/null\n%sexec %s pools worker\n",
		text[:header], TicketVar, ticket, StartedVar, text[header:], escape.ShellQuote(s.program))
}

func (s *slurm) start(ctx context.Context, name, ticket string) error {
	output := strings.ReplaceAll(s.logDir.path(name), "%", "%%")
	_, err := s.run(ctx, command{stdin: s.script(ticket), dropEnv: []string{"SBATCH_WAIT="}, args: []string{"sbatch", "--parsable", "--job-name=" + name, "--no-requeue",
		fmt.Sprintf("--time=%d", s.Spec.TimeLimit/time.Minute.Milliseconds()), "--output=" + output, "--error=" + output}})
	return err
}

// slurmStates maps the states in which a job does not run. Any other may hold an allocation. A job is
// also cancelled or timed out when its machine stops responding, so those states prove no exit.
var slurmStates = map[string]pools.JobState{
	"PENDING": pools.JobPending, "CONFIGURING": pools.JobPending, "RESV_DEL_HOLD": pools.JobPending,
	"COMPLETED": pools.JobExited, "FAILED": pools.JobExited, "OUT_OF_MEMORY": pools.JobExited,
	"CANCELLED": pools.JobStopped, "TIMEOUT": pools.JobStopped, "DEADLINE": pools.JobStopped, "NODE_FAIL": pools.JobStopped, "BOOT_FAIL": pools.JobStopped,
	"PREEMPTED": pools.JobPreempted,
}

func (s *slurm) list(ctx context.Context, prefix string) (jobs []job, err error) {
	output, err := s.run(ctx, command{dropEnv: []string{"SQUEUE_"}, // they would filter the list
		args: []string{"squeue", "--me", "--all", "--noheader", "--states=all", "--Format=Name:|,JobID:|,State:|,exit_code:|,Reason:"}})
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(output) {
		if !strings.HasPrefix(line, prefix) {
			continue
		}
		fields := strings.SplitN(strings.TrimSpace(line), "|", 5)
		if len(fields) != 5 {
			return nil, fmt.Errorf("squeue has printed an unexpected line: %.200q", line)
		}
		j := job{Name: fields[0], ID: fields[1], State: pools.JobRunning}
		if known, ok := slurmStates[fields[2]]; ok {
			j.State = known
		}
		if status, _ := strconv.Atoi(fields[3]); j.State.HasEnded() {
			j.Reason = fields[2] + describeWaitStatus(status)
		} else if j.State == pools.JobPending && fields[4] != "None" {
			j.Reason = fields[4]
		}
		jobs = append(jobs, j)
	}
	s.logDir.prune(s.Name, jobs)
	return jobs, nil
}

// describeWaitStatus returns a suffix for a nonzero status in the format of wait(2).
func describeWaitStatus(status int) string {
	switch {
	case status <= 0 || status > 0xffff:
		return ""
	case status&0x7f != 0:
		return fmt.Sprintf(", signal %d", status&0x7f)
	}
	return fmt.Sprintf(", exit status %d", status>>8)
}

func (s *slurm) stop(ctx context.Context, j job) error {
	if j.State.HasEnded() {
		return nil
	}
	_, err := s.run(ctx, command{dropEnv: []string{"SCANCEL_"}, args: []string{"scancel", "--quiet", "--name=" + j.Name, j.ID}})
	return err
}

func (s *slurm) logs(_ context.Context, j job) (string, error) { return s.logDir.tail(j.Name) }
