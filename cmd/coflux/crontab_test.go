package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/user"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// cronNode is a FakeNode that records the schedules created on it.
type cronNode struct {
	*clitest.FakeNode
	mu        sync.Mutex
	schedules map[string]map[string]any
	user      string   // the user that runs commands; "" = not reported
	ids       []string // IDs of the nodes named alpha; empty if alpha is a worker
}

func newCronNode(t *testing.T) *cronNode {
	inner := clitest.NewFakeNode()
	t.Cleanup(inner.Close)
	n := &cronNode{schedules: map[string]map[string]any{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/create_schedule", n.createSchedule)
	mux.HandleFunc("GET /topics/workspaces/W1/schedules", func(w http.ResponseWriter, _ *http.Request) {
		n.mu.Lock()
		defer n.mu.Unlock()
		_ = json.NewEncoder(w).Encode(n.schedules)
	})
	mux.HandleFunc("GET /topics/workspaces/W1/sessions", func(w http.ResponseWriter, _ *http.Request) {
		targets := map[bool]string{true: `["run"]`, false: `["run","whoami"]`}[n.user == ""]
		sessions := map[string]json.RawMessage{}
		for _, id := range append([]string{""}, n.ids...) {
			if id != "" || len(n.ids) == 0 {
				sessions["s"+id] = fmt.Appendf(nil, `{"node":"alpha","nodeId":%q,"targets":{"coflux.shell":%s},"provides":{"node":["alpha"]}}`, id, targets)
			}
		}
		_ = json.NewEncoder(w).Encode(sessions)
	})
	mux.HandleFunc("GET /api/nodes", func(w http.ResponseWriter, _ *http.Request) {
		var nodes client.Nodes
		for _, id := range n.ids {
			nodes.Nodes = append(nodes.Nodes, client.Node{ID: id, Name: "alpha"})
		}
		_ = json.NewEncoder(w).Encode(nodes)
	})
	mux.HandleFunc("POST /api/update_schedule", n.updateSchedule)
	mux.HandleFunc("POST /api/submit_workflow", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if text := string(body); !strings.Contains(text, `"requires":{"node":["alpha"]}`) || !strings.Contains(text, `"target":"whoami"`) {
			clitest.Refuse(w, 400, `{"error":"bad_request","message":"expected a whoami request for alpha"}`)
			return
		}
		_, _ = io.WriteString(w, `{"runId":"R","stepId":"R:1","executionId":"R:1:1","workspaceId":"W1"}`)
	})
	mux.HandleFunc("GET /api/await_run", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"done":true,"index":9,"result":{"type":"value","value":{"type":"raw","data":%q,"references":[]}}}`, n.user)
	})
	mux.Handle("/", inner.Config.Handler)
	n.FakeNode = &clitest.FakeNode{Server: httptest.NewServer(mux)}
	t.Cleanup(n.Close)
	return n
}

func (n *cronNode) createSchedule(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Name, Module, Target, Cron, Timezone string
		NamedArguments                       map[string][2]string
		Requires                             map[string][]string
	}
	_ = json.NewDecoder(r.Body).Decode(&body)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.schedules[body.Name] != nil {
		clitest.Refuse(w, 400, `{"error":"bad_request","message":"","details":{"name":"exists"}}`)
		return
	}
	if strings.HasPrefix(body.Cron, "61 ") {
		clitest.Refuse(w, 400, `{"error":"bad_request","message":"it has no valid minute"}`)
		return
	}
	command := map[string]any{"type": "raw", "data": json.RawMessage(body.NamedArguments["command"][1]), "references": []any{}}
	n.schedules[body.Name] = map[string]any{"module": body.Module, "target": body.Target, "cron": body.Cron, "timezone": body.Timezone,
		"arguments": []any{command}, "requires": body.Requires}
	w.WriteHeader(http.StatusNoContent)
}

func (n *cronNode) updateSchedule(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Name     string
		Requires map[string][]string
	}
	_ = json.NewDecoder(r.Body).Decode(&body)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.schedules[body.Name]["requires"] = body.Requires
	w.WriteHeader(http.StatusNoContent)
}

// importCrontab imports a crontab from standard input and returns the exit status and all output.
func (n *cronNode) importCrontab(t *testing.T, tab string, flags ...string) (status int, output string) {
	t.Helper()
	a, stdout, stderr := clitest.TerminalApp(n.FakeNode, 24)
	a.Stdin, a.StdoutTTY, a.StderrTTY = strings.NewReader(tab), false, false
	status = execute(t.Context(), a, append([]string{"schedules", "import", "crontab", "-", "--node", "alpha", "--timezone", "UTC"}, flags...))
	return status, stdout.String() + stderr.String()
}

// If a line has changed since the last import, the import reports the schedule created from the old
// line, because keeping it would run the job twice.
func TestImportEditedCrontab(t *testing.T) {
	t.Parallel()
	n := newCronNode(t)
	n.schedules["alpha-by-hand"] = map[string]any{"module": "coflux.shell", "target": "run", "cron": "0 1 * * *", "arguments": []any{}}
	const duplicateWarning = "delete them, or the jobs will run twice"
	for _, step := range []struct {
		tab           string
		wantOutdated  []string
		wantUnmatched bool
	}{
		{"0 2 * * * /opt/backup.sh && echo ok\n@daily /opt/clean\n", nil, false},
		{"0 2 * * * /opt/backup.sh && echo ok\n@daily /opt/clean\n", nil, false},
		{"0 3 * * * /opt/backup.sh && echo ok\n", []string{"0 2 * * *"}, true},
		{"PATH=/usr/bin\n0 3 * * * /opt/backup.sh && echo ok\n@daily /opt/clean\n", []string{"0 2 * * *", "0 3 * * *", "@daily"}, false},
		{"0 4 * * * /opt/new\n", nil, true},
	} {
		countBefore := len(n.schedules)
		status, output := n.importCrontab(t, step.tab)
		if status != 0 || strings.Contains(output, duplicateWarning) != (step.wantOutdated != nil) || strings.Contains(output, "from earlier imports remain active") != step.wantUnmatched {
			t.Errorf("%s: status %d\n%s", step.tab, status, output)
		}
		if found := strings.Count(output, "coflux schedules delete alpha."); found != len(step.wantOutdated) || strings.Contains(output, "by-hand") {
			t.Errorf("%s: %d schedules are listed for deletion\n%s", step.tab, found, output)
		}
		for _, cronExpr := range step.wantOutdated {
			if !strings.Contains(output, cronExpr+" UTC") {
				t.Errorf("%s: output does not mention %s\n%s", step.tab, cronExpr, output)
			}
		}
		if len(n.schedules) < countBefore {
			t.Errorf("%s: schedules were deleted", step.tab)
		}
	}
}

func TestImportMessages(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, tab, flags string
		status           int
		want             string // expected substrings, one per line; a leading ! negates
	}{
		{"user name on one line", "0 1 * * * root\techo a1\n0 2 * * * deploy /opt/x\n", "", 2, "user names: root on line 1\nuse --user\n!cron still runs"},
		{"a user that does not exist on this machine", "0 2 * * * deploy /opt/x\n", "", 0, "Line 1 starts with deploy, which is neither"},
		{"shell builtins and other commands", "0 2 * * * cd /srv && ls\n0 3 * * * nosuchprogram --all\n0 4 * * * /opt/x /opt/y\n", "", 0, "!neither"},
		{"which lines to remove", "@reboot /opt/start\n0 2 * * * /opt/x\n", "", 0, "the lines listed above\nKeep the lines that were not imported"},
		{"all lines can be removed", "0 2 * * * /opt/x\n", "", 0, "the lines listed above\n!Keep"},
		{"only refused lines", "@reboot /opt/start\n61 * * * * /opt/x\n", "", 1, "no line was imported\n!cron still runs"},
		{"nothing to import", "# empty\n", "", 0, "!imported"},
		{"only lines for other users", "0 2 * * * root /opt/x\n", "--user=backup", 0, "it runs as root\n!no line was imported"},
		{"not a system crontab", "0 2 * * * /opt/x a\n", "--user=backup", 1, "omit --user"},
		{"multiple email addresses", "MAILTO=a@x\n0 2 * * * /opt/x\nMAILTO=b@x\n0 3 * * * /opt/y\n0 4 * * * /opt/z\nMAILTO=c@x\n", "", 0, "the output to a@x, b@x.\n!c@x"},
	} {
		n := newCronNode(t)
		status, output := n.importCrontab(t, test.tab, strings.Fields(test.flags)...)
		if status != test.status {
			t.Errorf("%s: status %d\n%s", test.name, status, output)
		}
		for _, part := range strings.Split(test.want, "\n") {
			part, negated := strings.CutPrefix(part, "!")
			if strings.Contains(output, part) == negated {
				t.Errorf("%s: output contains %q = %v, want the opposite\n%s", test.name, part, negated, output)
			}
		}
	}
}

// TestImportForNodesWithSameName checks that a line stays bound to the node for which it was
// imported, and that each node has its own schedule.
func TestImportForNodesWithSameName(t *testing.T) {
	t.Parallel()
	n := newCronNode(t)
	for _, step := range []struct {
		name string
		ids  []string // IDs of the nodes named alpha
		node string
		want map[string]int // number of schedules per required value of the node tag
	}{
		{"worker", nil, "alpha", map[string]int{"alpha": 1}},
		{"node after worker", []string{"A"}, "alpha", map[string]int{"A": 1}},
		{"another node with the same name", []string{"A", "B"}, "B", map[string]int{"A": 1, "B": 1}},
		{"the first node again", []string{"A", "B"}, "A", map[string]int{"A": 1, "B": 1}},
		{"the second node again", []string{"A", "B"}, "B", map[string]int{"A": 1, "B": 1}},
		{"a new node after the first was removed", []string{"B", "C"}, "C", map[string]int{"B": 1, "C": 1}},
	} {
		n.ids = step.ids
		status, output := n.importCrontab(t, "0 2 * * * /opt/x\n", "--node="+step.node)
		got := map[string]int{}
		for _, s := range n.schedules {
			requires, _ := s["requires"].(map[string][]string)
			got[strings.Join(requires["node"], " ")]++
		}
		if diff := cmp.Diff(step.want, got); diff != "" || status != 0 || strings.Contains(output, "earlier import") {
			t.Errorf("%s: status %d %s\n%s", step.name, status, diff, output)
		}
	}
	if status, output := n.importCrontab(t, "0 2 * * * /opt/x\n"); status != 2 || !strings.Contains(output, "2 nodes are named alpha") || !strings.Contains(output, "by its ID: B, C") {
		t.Errorf("two nodes with the same name: status %d\n%s", status, output)
	}
}

// The list of schedules that are not in the crontab is truncated.
func TestImportTruncatesScheduleList(t *testing.T) {
	t.Parallel()
	a, stdout, _ := clitest.TerminalApp(newCronNode(t).FakeNode, 24)
	names := strings.Fields("n.a n.b n.c n.d n.e n.f n.g n.h n.i n.j n.k n.l")
	if err := automation.PrintEarlierImports(a, crontab.Result{Unmatched: names}); err != nil || !strings.Contains(stdout.String(), "n.j, and 2 more, which") {
		t.Errorf("%v\n%s", err, stdout)
	}
}

// The import reports which user runs the commands, and warns if the crontab belongs to another
// user.
func TestImportReportsUser(t *testing.T) {
	t.Parallel()
	current, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	const personal, system = "0 2 * * * /opt/x\n", "0 2 * * * backup /opt/x\n"
	for _, test := range []struct{ user, tab, flag, want string }{
		{current.Username, personal, "--paused", "The commands run as " + current.Username + "."},
		{"coflux-run", personal, "--paused", "warning: the commands run as coflux-run, not as " + current.Username + "."},
		{"coflux-run", system, "--user=backup", "start 'coflux worker --run-as backup --name alpha-backup coflux.shell' as root"},
		{"backup", system, "--user=backup", "The commands run as backup."},
		{"", system, "--user=backup", "The commands run as the user that runs tasks on alpha,"},
	} {
		n := newCronNode(t)
		n.user = test.user
		if status, output := n.importCrontab(t, test.tab, test.flag); status != 0 || !strings.Contains(output, test.want) {
			t.Errorf("%+v: status %d\n%s", test, status, output)
		}
	}
}
