//go:build !portable

package pool

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// The shard "engines" runs the drivers on the real engines. These tests cover what it cannot cause.

func writeScript(t *testing.T, path, body string) {
	t.Helper()
	// A file that this process has open for writing could be busy in another test's child.
	cmd := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
	cmd.Stdin = strings.NewReader("#!/bin/sh\n" + body + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestBatchScriptKeepsTextFromTheShell(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, `it's $(touch x) "coflux"`)
	writeScript(t, program, `echo "$* $COFLUX_LAUNCH"`)
	ticket := Ticket{Token: "cflx_secret", Host: "'; touch x; '", Args: []string{"$(touch x)", "\n"}}.encode()
	if !regexp.MustCompile(`^[\w-]+$`).MatchString(ticket) {
		t.Fatalf("the ticket needs quoting: %s", ticket)
	}
	for _, template := range []string{"", "#SBATCH -c 2", "#!/bin/bash -x\n#SBATCH -c 2\n\n  # a comment\n#SBATCH --mem=1G\nset -eux\ntrue"} {
		script := (&slurm{File: &File{text: template}, program: program}).script(ticket)
		cmd := exec.Command("bash", "-x", "-c", script)
		var stderr strings.Builder
		cmd.Dir, cmd.Stderr = dir, &stderr
		out, err := cmd.Output()
		if _, statErr := os.Stat(filepath.Join(dir, "x")); err != nil || string(out) != "pools worker "+ticket+"\n" || statErr == nil || strings.Contains(stderr.String(), ticket) {
			t.Errorf("%q: %v\n%s\n%s", template, err, out, &stderr)
		}
		if strings.LastIndex(script, "#SBATCH") > strings.Index(script, ticket) {
			t.Errorf("sbatch would ignore a directive:\n%s", script)
		}
	}
}

func TestOwnDriver(t *testing.T) {
	t.Setenv("COFLUX_TOKEN", "cflx_launcher")
	f := &File{dir: t.TempDir()}
	f.driver = filepath.Join(f.dir, "driver")
	for body, want := range map[string]string{
		`echo "p-1 7 pending no free GPU$COFLUX_TOKEN"; echo`: "no free GPU",
		`echo "p-1 7 running"; echo down >&2; exit 1`:         "driver failed (exit status 1): down",
		`echo "p-1 7 RUNNING"`:                                "list must print NAME ID STATE",
		`echo "warning"`:                                      "list must print NAME ID STATE",
		`echo "cflt_abc cflx_def" >&2; exit 1`:                "[redacted] [redacted]",
	} {
		writeScript(t, f.driver, body)
		jobs, err := (&program{f}).list(t.Context(), "p-")
		if err == nil && (len(jobs) != 1 || jobs[0].Reason != want) || err != nil && (len(jobs) > 0 || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %v, want %q", body, jobs, err, want)
		}
	}
}

func TestSlurmStatesThatProveNoExit(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("SQUEUE_PARTITION", "other")
	s := &slurm{File: &File{dir: dir}, logDir: logDir(dir)}
	for name, want := range map[string]pools.JobState{"COMPLETING": "running", "A_FUTURE_STATE": "running", "NODE_FAIL": "stopped", "CANCELLED": "stopped", "PREEMPTED": "preempted", "FAILED": "exited"} {
		writeScript(t, filepath.Join(dir, "squeue"), `[ -n "$SQUEUE_PARTITION" ] || printf 'a|b|other\np-1|7|`+name+`|0|None\n'`)
		if jobs, err := s.list(t.Context(), "p-"); err != nil || len(jobs) != 1 || jobs[0].State != want {
			t.Errorf("%s: %v, %v, want %s", name, jobs, err, want)
		}
	}
}

func TestPodStates(t *testing.T) {
	t.Parallel()
	const killed = `"containerStatuses": [{"state": {"terminated": {"reason": "OOMKilled", "exitCode": 137}}}]`
	for status, want := range map[string]string{
		`"phase": "Unknown"`:               "running ",
		`"phase": "Failed", ` + killed:     "exited OOMKilled, exit status 137",
		`"phase": "Failed", "reason": "X"`: "stopped X",
		`"phase": "Failed", "containerStatuses": [{"state": {"terminated": {"reason": "ContainerStatusUnknown"}}}]`:                 "stopped ",
		`"phase": "Failed", "conditions": [{"type": "DisruptionTarget", "status": "True", "reason": "DeletionByPodGC"}], ` + killed: "preempted DeletionByPodGC",
		`"phase": "Pending", "containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull", "message": "denied"}}}]`:        "pending ErrImagePull: denied",
	} {
		var items []resource
		const metadata = `"metadata": {"labels": {"coflux/launch": "p-1"}}`
		if err := json.Unmarshal([]byte(`[{"kind": "Job", `+metadata+`}, {"kind": "Pod", `+metadata+`, "status": {`+status+`}}]`), &items); err != nil {
			t.Fatal(err)
		}
		if jobs := kubernetesJobs(items); len(jobs) != 1 || string(jobs[0].State)+" "+jobs[0].Reason != want {
			t.Errorf("%s: %v, want %s", status, jobs, want)
		}
	}
}
