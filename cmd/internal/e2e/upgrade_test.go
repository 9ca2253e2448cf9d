package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestUpgradeAndRollback upgrades a mesh node by node under load, from each commit in .ci/baseline
// to this build, rolls it back, and then upgrades it to a version with a new format. The format is
// refused until the last node is upgraded. After its first use, an older node refuses to start and
// damages nothing. No submission fails, and no run is lost or executed twice.
func TestUpgradeAndRollback(t *testing.T) {
	slow(t)
	t.Parallel()
	next := nextVersion(t)
	// Nodes of format 1 cannot run alongside newer nodes, because their traffic is not encrypted.
	for i, commit := range baseline(t)[1:] {
		t.Run(commit, func(t *testing.T) {
			upgradeAndRollBack(t, buildNode(t, checkout(t, commit), commit), i+2, next)
		})
	}
}

// upgradeAndRollBack starts from the node binary oldProgram, which writes the given data format.
func upgradeAndRollBack(t *testing.T, oldProgram string, format int, nextProgram string) {
	m := newMesh(t)
	m.program = oldProgram
	for range 3 {
		m.add("--repo", "flows")
	}
	m.ready()
	stop := m.startSubmitting("r")
	rollingRestart := func(program string, nodes ...*node) {
		t.Helper()
		for _, n := range nodes {
			n.gracefulStop()
			n.program = program
			n.start()
			m.ready()
		}
	}
	rollingRestart(filepath.Join(bin, "coflux-node"), m.nodes...)
	rollingRestart(oldProgram, m.nodes...)
	rollingRestart(nextProgram, m.nodes[:2]...)

	last := m.nodes[2]
	expectRefused := func(feature string, err error) {
		t.Helper()
		var refusal *client.Error
		if !errors.As(err, &refusal) || refusal.Code != "upgrade_needed" || !strings.Contains(refusal.Message, last.name) {
			t.Errorf("%s does not support %s, and its first use returned: %v", last.name, feature, err)
		}
	}
	expectRefused("the new format", m.nodes[0].client.PauseWorkspace(t.Context(), m.workspace))
	// Calendars belong to schema 2, which was introduced with format 3.
	if err := m.nodes[0].client.SetCalendar(t.Context(), "shop", map[string]any{"weekend": []string{"sun"}}); format == 2 {
		expectRefused("calendars", err)
	} else if err != nil {
		t.Errorf("all nodes support calendars, and their first use returned: %v", err)
	}
	// State belongs to schema 3, which was introduced with format 4.
	if out := m.nodes[0].cli("state", "set", "cursor", "1"); format < 4 {
		if out.status == 0 || !strings.Contains(out.stderr, "upgrade") || !strings.Contains(out.stderr, last.name) {
			t.Errorf("%s does not support state, and its first use returned: %s", last.name, out)
		}
	} else if out.status != 0 {
		t.Errorf("all nodes support state, and its first use returned: %s", out)
	}
	// Environment variables belong to schema 4.
	_, err := m.nodes[0].client.ChangeEnv(t.Context(), m.workspace, map[string]string{"DB": "shop"}, nil)
	expectRefused("environment variables", err)
	if out := runBinary(t, m.dir, nil, waitTimeout, "coflux", "--host", m.nodes[0].host(), "nodes"); !strings.Contains(out.stdout, "different versions") {
		t.Errorf("the list of nodes does not mention the different versions: %s", out)
	}
	rollingRestart(nextProgram, last)
	await(t, waitTimeout, func() string { // the leader records the upgrade shortly
		if err := last.client.PauseWorkspace(t.Context(), m.workspace); err != nil {
			return err.Error()
		}
		return ""
	})
	if err := last.client.ResumeWorkspace(t.Context(), m.workspace); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d submissions during the upgrades", stop())
	m.settle(waitTimeout)

	last.gracefulStop()
	last.program = oldProgram
	last.start()
	if status := last.wait(t, waitTimeout); status != 1 || !strings.Contains(last.tail(1), "install version 9.0.0") {
		t.Errorf("the older version exited with status %d and logged: %s", status, last.tail(1))
	}
	last.program = nextProgram
	last.start()
	m.ready()
	m.verify(true)
}

// nextVersion builds the current source with one more row in the table of formats, as if pausing a
// workspace were new.
func nextVersion(t *testing.T) (program string) {
	t.Helper()
	root, dir := repository(t), t.TempDir()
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
	return buildNode(t, root, "next", "-overlay", overlay)
}

// buildNode builds the node from the source of a commit, or from the working tree with an overlay.
func buildNode(t *testing.T, source, commit string, flags ...string) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "coflux-node")
	goBuild(t, source, commit, append(flags, "-o", program, "./cmd/coflux-node")...)
	return program
}

// TestCheckUpgradeListsChangedSchedules creates schedules on a node that has the old cron parser.
// The check lists those whose meaning changes, but only until the node is upgraded.
func TestCheckUpgradeListsChangedSchedules(t *testing.T) {
	slow(t)
	t.Parallel()
	commit := baseline(t)[from4ed3e10]
	m := newMesh(t)
	m.program = buildNode(t, checkout(t, commit), commit)
	n := m.add("--repo", "flows")
	m.ready()
	for name, days := range map[string]string{"padded": "01-05", "stepped": "5-7/2", "reversed": "6-01", "plain": "1-5"} {
		n.expectCLI("Created", "schedules", "create", name, "flows/hello", `"Joe"`, "--cron", "0 9 * * "+days)
	}
	check := func() output {
		return runBinary(t, m.dir, nil, waitTimeout, "coflux-node", "check-upgrade", "--data-dir", n.dir)
	}
	o := check()
	for _, want := range []string{
		`Schedule padded \(project \w+, workspace \w+\) will run on different days.*"0 9 \* \* 01-05" to "0 9 \* \* 0-6"`,
		`Schedule stepped .* will run on different days.* to "0 9 \* \* 5-6/2"`,
		`Schedule reversed .* will be paused`,
	} {
		if o.status != 0 || !regexp.MustCompile(want).MatchString(o.stdout) || strings.Contains(o.stdout, "plain") {
			t.Errorf("want %s, and no mention of schedule 'plain': %s", want, o)
		}
	}

	n.gracefulStop()
	n.program = filepath.Join(bin, "coflux-node")
	n.start()
	m.ready()
	await(t, waitTimeout, func() string { // the leader records the upgrade shortly
		if o := check(); o.status != 0 || strings.Contains(o.stdout, "Schedule ") {
			return o.String()
		}
		return ""
	})
}
