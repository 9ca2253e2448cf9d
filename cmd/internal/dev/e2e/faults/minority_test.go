//go:build e2e

package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// noQuorumTimeout is how long a node waits for a quorum before it reports that there is none.
const noQuorumTimeout = 11 * time.Second

// readStale reads a run from the node's own copy.
func readStale(n *e2e.Node, ctx context.Context, workspace, run string) (doc client.Document[client.Run], err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Client.Base+"/topics/workspaces/"+workspace+"/runs/"+run+"?consistency=stale", nil)
	if err != nil {
		return doc, err
	}
	res, err := n.Client.HTTPClient.Do(req)
	if err != nil {
		return doc, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return doc, fmt.Errorf("status %s", res.Status)
	}
	if doc.Index, err = strconv.ParseUint(res.Header.Get("Coflux-Index"), 10, 64); err != nil {
		return doc, err
	}
	return doc, json.NewDecoder(res.Body).Decode(&doc.Value)
}

// TestMinority kills two of three nodes. The surviving node refuses requests that need a majority,
// and serves its local data.
func TestMinority(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	survivor := m.Nodes[2]
	run := m.Submit(survivor, "single", "before", "")
	m.Value(survivor, run)
	m.Nodes[0].HardKill()
	m.Nodes[1].HardKill()

	submit := `{"workspaceId":"` + m.Workspace + `","module":"flows","target":"single","arguments":[["json","\"alone\""],["json","\"\""]]}`
	readPath := "/topics/workspaces/" + m.Workspace + "/runs/" + run
	refusals := make(chan e2e.HTTPResponse, 2)
	go func() { refusals <- survivor.DoRequest(http.MethodPost, "/api/submit_workflow", submit) }()
	go func() { refusals <- survivor.DoRequest(http.MethodGet, readPath, "") }()
	for range 2 {
		r := <-refusals
		t.Logf("refused after %s: %s", r.Elapsed.Round(time.Millisecond), r.Body)
		if r.Status != http.StatusServiceUnavailable || !strings.Contains(r.Body, `"error":"no_quorum"`) {
			t.Errorf("status %d: %s", r.Status, r.Body)
		}
		if strings.Contains(r.Body, `"outcome":`) == strings.Contains(r.Body, "?consistency=stale") {
			t.Errorf("want either the outcome of a write or the hint for a read in %s", r.Body)
		}
		if r.Elapsed > noQuorumTimeout {
			t.Errorf("refusing the request took %s", r.Elapsed)
		}
	}

	r := survivor.DoRequest(http.MethodGet, readPath+"?consistency=stale", "")
	if r.Status != http.StatusOK || !strings.Contains(r.Body, `\"before\"`) && !strings.Contains(r.Body, `"before"`) {
		t.Errorf("stale read: status %d: %s", r.Status, r.Body)
	}
	index, err := strconv.ParseUint(r.Header.Get("Coflux-Index"), 10, 64)
	if err != nil || index == 0 {
		t.Errorf("Coflux-Index %q", r.Header.Get("Coflux-Index"))
	}
	age, err := strconv.ParseInt(r.Header.Get("Coflux-Stale-For"), 10, 64)
	if err != nil || age < 1 {
		t.Errorf("Coflux-Stale-For %q, although there is no leader", r.Header.Get("Coflux-Stale-For"))
	}
	if r.Elapsed > 2*time.Second {
		t.Errorf("a stale read took %s", r.Elapsed)
	}
	checkMinorityCLI(m, survivor, run)

	// Restarting one of the two nodes restores the majority.
	m.Nodes[0].Start()
	m.Value(survivor, m.Submit(survivor, "single", "after", ""))
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// checkMinorityCLI checks what a user sees when querying the surviving node.
func checkMinorityCLI(m *e2e.Mesh, survivor *e2e.Node, run string) {
	m.T.Helper()
	o := e2e.RunBinary(m.T, m.Dir, nil, 3*noQuorumTimeout, "coflux", "--host", survivor.Host(), "runs", "list")
	if o.Status != 0 || !strings.Contains(o.Stdout, run) {
		m.T.Errorf("runs list: %s", o)
	}
	if want := `(?m)^no quorum: showing this node's local copy, last in contact with a leader \S+ ago$`; !regexp.MustCompile(want).MatchString(o.Stderr) {
		m.T.Errorf("runs list does not report that its data is stale: %s", o)
	}
	o = e2e.RunBinary(m.T, m.Dir, nil, noQuorumTimeout, "coflux", "--host", survivor.Host(), "nodes")
	if o.Status != 0 || !strings.Contains(o.Stdout, "gone") && !strings.Contains(o.Stdout, "suspect") {
		m.T.Errorf("nodes: %s", o)
	}
}
