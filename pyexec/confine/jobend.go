package confine

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// squeueTimeout limits how long a busy Slurm controller delays the start of a worker.
const squeueTimeout = 5 * time.Second

// JobEndTime returns when the Slurm job of this process reaches its time limit, which may be lower
// than the requested one. It returns false outside a job, and if Slurm reports no future time.
// Before Slurm 23.02, each call queries the controller.
func JobEndTime(ctx context.Context) (time.Time, bool) {
	// The variable is in the past if the job has been extended.
	if end, ok := parseFutureTime(os.Getenv("SLURM_JOB_END_TIME")); ok && os.Getenv("SLURM_JOB_ID") != "" {
		return end, true
	}
	return QueryJobEndTime(ctx)
}

// QueryJobEndTime is like JobEndTime, but always asks the controller, which knows of later changes.
func QueryJobEndTime(ctx context.Context) (time.Time, bool) {
	id := os.Getenv("SLURM_JOB_ID")
	if id == "" {
		return time.Time{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, squeueTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "squeue", "--local", "--noheader", "--jobs="+id, "--format=%A %e")
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "SQUEUE_") || strings.HasPrefix(v, "SLURM_CLUSTERS=")
	})
	cmd.Env, cmd.WaitDelay = append(cmd.Env, "SLURM_TIME_FORMAT=%s"), time.Second
	output, _ := cmd.Output() // a container may have no squeue
	// The ID of an array's last job selects the whole array.
	for line := range strings.Lines(string(output)) {
		if end, ok := strings.CutPrefix(strings.TrimSpace(line), id+" "); ok {
			return parseFutureTime(end)
		}
	}
	return time.Time{}, false
}

// parseFutureTime parses a Unix time, and returns false unless it is in the future.
func parseFutureTime(text string) (time.Time, bool) {
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil || seconds <= time.Now().Unix() {
		return time.Time{}, false
	}
	return time.Unix(seconds, 0), true
}
