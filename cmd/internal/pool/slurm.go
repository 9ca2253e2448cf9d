package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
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
	// held has the IDs of the jobs in the latest list that have one of heldStates.
	held map[string]bool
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

// headerLength returns the offset of a script's first command, up to which sbatch reads #SBATCH lines.
func headerLength(text string) (n int) {
	for line := range strings.Lines(text) {
		if trimmed := strings.TrimSpace(line); trimmed != "" && trimmed[0] != '#' {
			break
		}
		n += len(line)
	}
	return n
}

// script returns the template with the ticket before its first command, and the worker after its last.
func (s *slurm) script(ticket string) string {
	text := s.text + "\n"
	if !strings.HasPrefix(text, "#!") {
		text = "#!/bin/bash\n" + text
	}
	header := headerLength(text)
	return fmt.Sprintf("%s{ export %s=%s %s=\"$(date +%%s)\"; } 2>/dev/null\n%sexec %s pools worker\n",
		text[:header], TicketVar, ticket, StartedVar, text[header:], escape.ShellQuote(s.program))
}

// allocationVars are the prefixes of the variables that describe a job. If the launcher is a job
// itself, its jobs would inherit those that Slurm does not set for them.
var allocationVars = []string{"SLURM_JOB_", "SLURM_STEP", "SLURM_ARRAY_", "SLURM_MEM_", "SLURM_CPU", "SLURM_GPU", "SLURM_TRES_", "SLURM_NTASKS", "SLURM_NPROCS=",
	"CUDA_VISIBLE_DEVICES=", "ROCR_VISIBLE_DEVICES=", "HIP_VISIBLE_DEVICES=", "ZE_AFFINITY_MASK=", "GPU_DEVICE_ORDINAL="}

func (s *slurm) start(ctx context.Context, name, ticket string) error {
	output := strings.ReplaceAll(s.logDir.path(name), "%", "%%")
	dropEnv := []string{"SBATCH_WAIT="}
	if os.Getenv("SLURM_JOB_ID") != "" {
		dropEnv = append(dropEnv, allocationVars...)
	}
	id, err := s.run(ctx, command{stdin: s.script(ticket), dropEnv: dropEnv, args: []string{"sbatch", "--parsable", "--job-name=" + name, "--no-requeue",
		fmt.Sprintf("--time=%d", s.Spec.TimeLimit/time.Minute.Milliseconds()), "--output=" + output, "--error=" + output}})
	if err != nil {
		return err
	}
	if err = s.recordCluster(name, id); err != nil { // no list would find the job
		return errors.Join(err, s.stop(ctx, job{Name: name, ID: submittedCluster.FindString(id), State: pools.JobPending}))
	}
	return nil
}

// jobRevoked is the state of a job that has moved to another cluster of a federation. It does not
// leave the driver.
const jobRevoked pools.JobState = "revoked"

// heldStates are those of a job that has run, and stays in the queue until it is released or cancelled.
var heldStates = []string{"REQUEUE_HOLD", "SPECIAL_EXIT"}

// slurmStates maps the states in which a job does not run. Any other may hold an allocation. A job is
// also cancelled or timed out when its machine stops responding, so those states prove no exit.
var slurmStates = map[string]pools.JobState{
	"PENDING": pools.JobPending, "CONFIGURING": pools.JobPending, "RESV_DEL_HOLD": pools.JobPending,
	"COMPLETED": pools.JobExited, "FAILED": pools.JobExited, "OUT_OF_MEMORY": pools.JobExited,
	"CANCELLED": pools.JobStopped, "TIMEOUT": pools.JobStopped, "DEADLINE": pools.JobStopped, "NODE_FAIL": pools.JobStopped, "BOOT_FAIL": pools.JobStopped,
	"PREEMPTED": pools.JobPreempted, "REQUEUE_FED": pools.JobPending, "REVOKED": jobRevoked,
}

// listCluster returns the jobs of one cluster.
func (s *slurm) listCluster(ctx context.Context, cluster, prefix string) (jobs []job, err error) {
	output, err := s.run(ctx, onCluster(cluster, "squeue", "--me", "--all", "--noheader", "--states=all", "--Format=Name:|,JobID:|,State:|,exit_code:|,Reason:"))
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
		j := job{Name: fields[0], ID: joinJobID(fields[1], cluster), State: pools.JobRunning}
		if known, ok := slurmStates[fields[2]]; ok {
			j.State = known
		} else if slices.Contains(heldStates, fields[2]) {
			j.State, s.held[j.ID] = pools.JobStopped, true
		}
		if j.State.HasEnded() {
			j.Reason = fields[2] + describeExitCode(fields[3])
		} else if j.State == pools.JobPending && fields[4] != "None" {
			j.Reason = fields[4]
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// describeExitCode returns a suffix for a nonzero exit code. Since Slurm 23.02, it has the form
// STATUS:SIGNAL. Before, it is a status in the format of wait(2).
func describeExitCode(text string) string {
	first, second, isPair := strings.Cut(text, ":")
	status, _ := strconv.Atoi(first)
	if signal, _ := strconv.Atoi(second); isPair {
		status = status<<8 | signal
	}
	switch {
	case status <= 0 || status > 0xffff:
		return ""
	case status&0x7f != 0:
		return fmt.Sprintf(", signal %d", status&0x7f)
	}
	return fmt.Sprintf(", exit status %d", status>>8)
}

func (s *slurm) stop(ctx context.Context, j job) error {
	if j.State.HasEnded() && !s.held[j.ID] {
		_ = os.Remove(s.clusterFile(j.Name)) // a local job has none
		return nil
	}
	number, cluster := splitJobID(j.ID)
	_, err := s.run(ctx, onCluster(cluster, "scancel", "--quiet", "--name="+j.Name, number))
	return err
}

func (s *slurm) logs(_ context.Context, j job) (string, error) { return s.logDir.tail(j.Name) }
