//go:build e2e

package compat

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestUpgradeAndRollback upgrades a mesh node by node under load, from each commit in .ci/baseline
// to this build, rolls it back, and then upgrades it to a version with a new format. The format is
// refused until the last node is upgraded. After its first use, an older node refuses to start and
// damages nothing. No submission fails, and no run is lost or executed twice.
func TestUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	next := nextVersion(t)
	// Nodes of format 1 cannot run alongside newer nodes, because their traffic is not encrypted.
	for i, commit := range e2e.Baseline(t)[1:] {
		t.Run(commit, func(t *testing.T) {
			upgradeAndRollBack(t, e2e.BuildNode(t, e2e.Checkout(t, commit), commit), i+2, next)
		})
	}
}

// upgradeAndRollBack starts from the node binary oldProgram, which writes the given data format.
func upgradeAndRollBack(t *testing.T, oldProgram string, format int, nextProgram string) {
	m := e2e.NewMesh(t)
	m.Program = oldProgram
	for range 3 {
		m.Add("--repo", "flows")
	}
	m.Ready()
	stop := m.StartSubmitting("r")
	rollingRestart := func(program string, nodes ...*e2e.Node) {
		t.Helper()
		for _, n := range nodes {
			n.GracefulStop()
			n.Program = program
			n.Start()
			m.Ready()
		}
	}
	rollingRestart(filepath.Join(e2e.Bin, "coflux-node"), m.Nodes...)
	rollingRestart(oldProgram, m.Nodes...)
	rollingRestart(nextProgram, m.Nodes[:2]...)

	last := m.Nodes[2]
	expectRefused := func(feature string, err error) {
		t.Helper()
		var refusal *client.Error
		if !errors.As(err, &refusal) || refusal.Code != "upgrade_needed" || !strings.Contains(refusal.Message, last.Name) {
			t.Errorf("%s does not support %s, and its first use returned: %v", last.Name, feature, err)
		}
	}
	expectRefused("the new format", m.Nodes[0].Client.PauseWorkspace(t.Context(), m.Workspace))
	// Calendars belong to schema 2, which was introduced with format 3.
	if err := m.Nodes[0].Client.SetCalendar(t.Context(), "shop", map[string]any{"weekend": []string{"sun"}}); format == 2 {
		expectRefused("calendars", err)
	} else if err != nil {
		t.Errorf("all nodes support calendars, and their first use returned: %v", err)
	}
	// State belongs to schema 3, which was introduced with format 4.
	if out := m.Nodes[0].CLI("state", "set", "cursor", "1"); format < 4 {
		if out.Status == 0 || !strings.Contains(out.Stderr, "upgrade") || !strings.Contains(out.Stderr, last.Name) {
			t.Errorf("%s does not support state, and its first use returned: %s", last.Name, out)
		}
	} else if out.Status != 0 {
		t.Errorf("all nodes support state, and its first use returned: %s", out)
	}
	// Environment variables belong to schema 4, which was introduced with format 5.
	if _, err := m.Nodes[0].Client.ChangeEnv(t.Context(), m.Workspace, map[string]string{"DB": "shop"}, nil); format < 5 {
		expectRefused("environment variables", err)
	} else if err != nil {
		t.Errorf("all nodes support environment variables, and their first use returned: %v", err)
	}
	// Reminders belong to schema 5, which was introduced with format 6.
	remind := strings.Fields("alerts create ops --remind 1h --on failed --workflow flows/hello --to workflow:flows/hello")
	if format < 6 {
		m.Nodes[0].ExpectFailure(`(requires|needs) version 0\.4\.0.*`+last.Name, remind...) // the old node may be the leader
	} else {
		m.Nodes[0].ExpectCLI("", remind...)
	}
	// Recorded keys belong to schema 6, which was introduced with format 7.
	recordKey := strings.Fields("once record charge:1")
	if format < 7 {
		m.Nodes[0].ExpectFailure(`(requires|needs) version 0\.5\.0.*`+last.Name, recordKey...)
	} else {
		m.Nodes[0].ExpectCLI("", recordKey...)
	}
	if out := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux", "--host", m.Nodes[0].Host(), "nodes"); !strings.Contains(out.Stdout, "different versions") {
		t.Errorf("the list of nodes does not mention the different versions: %s", out)
	}
	rollingRestart(nextProgram, last)
	e2e.Await(t, e2e.WaitTimeout, func() string { // the leader records the upgrade shortly
		if err := last.Client.PauseWorkspace(t.Context(), m.Workspace); err != nil {
			return err.Error()
		}
		return ""
	})
	if err := last.Client.ResumeWorkspace(t.Context(), m.Workspace); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d submissions during the upgrades", stop())
	m.Settle(e2e.WaitTimeout)

	last.GracefulStop()
	last.Program = oldProgram
	last.Start()
	if status := last.Wait(t, e2e.WaitTimeout); status != 1 || !strings.Contains(last.Tail(1), "install version 9.0.0") {
		t.Errorf("the older version exited with status %d and logged: %s", status, last.Tail(1))
	}
	last.Program = nextProgram
	last.Start()
	m.Ready()
	m.Verify(true)
}

// nextVersion builds the current source with one more row in the table of formats, as if pausing a
// workspace were new.
func nextVersion(t *testing.T) (program string) {
	t.Helper()
	root, dir := e2e.Source(), t.TempDir()
	file := filepath.Join(root, "consensus", "state", "schema.go")
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const table = "var Introduced = Formats{\n"
	changed := strings.Replace(string(source), table,
		table+`	{Schema: 1000, Release: "9.0.0", Feature: "pausing a workspace", Request: "pause_workspace"},`+"\n", 1)
	if changed == string(source) {
		t.Fatalf("%s has no line %q: update this test to match the start of the table of formats", file, table)
	}
	patched, overlay := filepath.Join(dir, "schema.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {file: patched}})
	if err = errors.Join(err, os.WriteFile(patched, []byte(changed), 0o600), os.WriteFile(overlay, replace, 0o600)); err != nil {
		t.Fatal(err)
	}
	return e2e.BuildNode(t, root, "next", "-overlay", overlay)
}

// TestCheckUpgradeListsChangedSchedules creates schedules on a node that has the old cron parser.
// The check lists those whose meaning changes, but only until the node is upgraded.
func TestCheckUpgradeListsChangedSchedules(t *testing.T) {
	t.Parallel()
	commit := e2e.Baseline(t)[e2e.From4ed3e10]
	m := e2e.NewMesh(t)
	m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	n := m.Add("--repo", "flows")
	m.Ready()
	for name, days := range map[string]string{"padded": "01-05", "stepped": "5-7/2", "reversed": "6-01", "plain": "1-5"} {
		n.ExpectCLI("Created", "schedules", "create", name, "flows/hello", `"Joe"`, "--cron", "0 9 * * "+days)
	}
	check := func() e2e.Output {
		return e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", "check-upgrade", "--data-dir", n.Dir)
	}
	o := check()
	for _, want := range []string{
		`Schedule padded \(project \w+, workspace \w+\) will run on different days.*"0 9 \* \* 01-05" to "0 9 \* \* 0-6"`,
		`Schedule stepped .* will run on different days.* to "0 9 \* \* 5-6/2"`,
		`Schedule reversed .* will be paused`,
	} {
		if o.Status != 0 || !regexp.MustCompile(want).MatchString(o.Stdout) || strings.Contains(o.Stdout, "plain") {
			t.Errorf("want %s, and no mention of schedule 'plain': %s", want, o)
		}
	}

	n.GracefulStop()
	n.Program = filepath.Join(e2e.Bin, "coflux-node")
	n.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string { // the leader records the upgrade shortly
		if o := check(); o.Status != 0 || strings.Contains(o.Stdout, "Schedule ") {
			return o.String()
		}
		return ""
	})
}
