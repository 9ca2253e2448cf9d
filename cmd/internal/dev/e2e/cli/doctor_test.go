//go:build e2e

package cli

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

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestDoctor(t *testing.T) {
	t.Parallel()
	const hash = "5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8"
	m := e2e.StartMesh(t, 3, "--super-token-hash", hash)
	n, second, third := m.Nodes[0], m.Nodes[1], m.Nodes[2]
	doctor := func(status int, want string, args ...string) {
		t.Helper()
		// The disk of the test machine may be nearly full.
		args = append([]string{"doctor", "--skip", "disks"}, args...)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if o := n.CLI(args...); o.Status != status || !regexp.MustCompile(want).MatchString(o.Stdout+o.Stderr) {
				return "want " + want + " in:\n" + o.Stdout + o.Stderr
			}
			return ""
		})
	}
	doctor(1, `ok +quorum +the mesh survives(?s).*failed +backups\s+no node has a record of a backup\s+remedy: run 'coflux backup save`)
	second.ExpectCLI("", "backup", "save", filepath.Join(t.TempDir(), "one.backup"))
	doctor(0, `"healthy": true`, "-o", "json")

	third.HardKill()
	doctor(1, third.Name+` is offline\s+remedy: start it`)
	n.ExpectCLI("", "workspaces", "pause")
	e2e.Await(t, e2e.WaitTimeout, func() string { return diffHealthReports(n) })
	n.ExpectCLI("", "workspaces", "resume")
	doctor(1, "timed out: .*"+third.Name, "--wait", "--timeout", "1s")
	// The restarted node is ready for Raft before it has imported its code.
	gate := filepath.Join(t.TempDir(), "gate")
	m.Write("slow_import.py", "import os, time, coflux\nwhile not os.path.exists("+strconv.Quote(gate)+"): time.sleep(0.05)\n@coflux.task\ndef noop(): pass\n")
	third.Args = append(third.Args, "--repo", "slow_import")
	third.Start()
	doctor(1, "timed out: "+third.Name+" is still importing module slow_import", "--wait", "--timeout", "1s")
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o := n.CLI("doctor", "--wait"); o.Status != 0 || !strings.Contains(o.Stdout, "the mesh survives") {
		t.Fatalf("--wait exited with %d: %s%s", o.Status, o.Stdout, o.Stderr)
	}
	// After --wait, the mesh survives the restart of the next node.
	second.HardKill()
	n.ExpectCLI("", "submit", "flows/hello", "Joe")

	third.HardKill()
	bundle := filepath.Join(t.TempDir(), "support.tar.gz")
	doctor(3, `cannot reach a majority(?s).*unknown +runs.*the bundle is missing the settings and log of `+second.Name, "--bundle", bundle)
	content, err := exec.Command("tar", "-xzOf", bundle).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"data-dir": `, `"super-token-hash": "***"`, "serving module", `"quorum": false`} {
		if !strings.Contains(string(content), want) {
			t.Errorf("the bundle does not contain %s", want)
		}
	}
	if strings.Contains(string(content), hash) || m.Token != "" && strings.Contains(string(content), m.Token) {
		t.Error("the bundle contains a credential")
	}
}

// diffHealthReports compares 'coflux doctor' with /api/health, which collect their data separately.
func diffHealthReports(n *e2e.Node) string {
	var fromCLI, fromAPI health.Report
	if err := json.Unmarshal([]byte(n.CLI("doctor", "-o", "json").Stdout), &fromCLI); err != nil {
		return err.Error()
	}
	resp, err := http.Get("http://" + n.Host() + "/api/health")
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
