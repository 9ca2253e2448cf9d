package e2e

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestDoctor(t *testing.T) {
	slow(t)
	t.Parallel()
	const hash = "5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8"
	m := startMesh(t, 3, "--super-token-hash", hash)
	n, second, third := m.nodes[0], m.nodes[1], m.nodes[2]
	doctor := func(status int, want string, args ...string) {
		t.Helper()
		// The disk of the test machine may be nearly full.
		args = append([]string{"doctor", "--skip", "disks"}, args...)
		await(t, waitTimeout, func() string {
			if o := n.cli(args...); o.status != status || !regexp.MustCompile(want).MatchString(o.stdout+o.stderr) {
				return "want " + want + " in:\n" + o.stdout + o.stderr
			}
			return ""
		})
	}
	doctor(1, `ok +quorum +the mesh survives(?s).*failed +backups\s+no node has a record of a backup\s+remedy: run 'coflux backup save`)
	second.expectCLI("", "backup", "save", filepath.Join(t.TempDir(), "one.backup"))
	doctor(0, `"healthy": true`, "-o", "json")

	third.hardKill()
	doctor(1, third.name+` is offline\s+remedy: start it`)
	n.expectCLI("", "workspaces", "pause")
	await(t, waitTimeout, func() string { return diffHealthReports(n) })
	n.expectCLI("", "workspaces", "resume")
	doctor(1, "timed out: .*"+third.name, "--wait", "--timeout", "1s")
	// The restarted node is ready for Raft before it has imported its code.
	gate := filepath.Join(t.TempDir(), "gate")
	m.write("slow_import.py", "import os, time, coflux\nwhile not os.path.exists("+strconv.Quote(gate)+"): time.sleep(0.05)\n@coflux.task\ndef noop(): pass\n")
	third.args = append(third.args, "--repo", "slow_import")
	third.start()
	doctor(1, "timed out: "+third.name+" is still importing module slow_import", "--wait", "--timeout", "1s")
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o := n.cli("doctor", "--wait"); o.status != 0 || !strings.Contains(o.stdout, "the mesh survives") {
		t.Fatalf("--wait exited with %d: %s%s", o.status, o.stdout, o.stderr)
	}
	// After --wait, the mesh survives the restart of the next node.
	second.hardKill()
	n.expectCLI("", "submit", "flows/hello", "Joe")

	third.hardKill()
	bundle := filepath.Join(t.TempDir(), "support.tar.gz")
	doctor(3, `cannot reach a majority(?s).*unknown +runs.*the bundle is missing the settings and log of `+second.name, "--bundle", bundle)
	content, err := exec.Command("tar", "-xzOf", bundle).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"data-dir": `, `"super-token-hash": "***"`, "serving module", `"quorum": false`} {
		if !strings.Contains(string(content), want) {
			t.Errorf("the bundle does not contain %s", want)
		}
	}
	if strings.Contains(string(content), hash) || m.token != "" && strings.Contains(string(content), m.token) {
		t.Error("the bundle contains a credential")
	}
}

// diffHealthReports compares 'coflux doctor' with /api/health, which collect their data separately.
func diffHealthReports(n *node) string {
	var fromCLI, fromAPI health.Report
	if err := json.Unmarshal([]byte(n.cli("doctor", "-o", "json").stdout), &fromCLI); err != nil {
		return err.Error()
	}
	resp, err := http.Get("http://" + n.host() + "/api/health")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&fromAPI); err != nil {
		return err.Error()
	}
	// Ignore the messages, which contain free disk space and times in different time zones.
	return cmp.Diff(fromCLI, fromAPI, cmpopts.IgnoreFields(health.CheckResult{}, "Summary"), cmpopts.IgnoreFields(health.Finding{}, "Problem"))
}
