package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// noQuorumTimeout is how long a node waits for a quorum before it reports that there is none.
const noQuorumTimeout = 11 * time.Second

// httpResponse is an HTTP response.
type httpResponse struct {
	status  int
	header  http.Header
	body    string
	elapsed time.Duration
}

// doRequest sends one request, without retries.
func (n *node) doRequest(method, path, body string) httpResponse {
	n.m.t.Helper()
	start := time.Now()
	req, err := http.NewRequestWithContext(n.m.t.Context(), method, n.client.Base+path, strings.NewReader(body))
	if err != nil {
		n.m.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := n.client.HTTPClient.Do(req)
	if err != nil {
		n.m.t.Fatal(err)
	}
	defer res.Body.Close()
	respBody, err := io.ReadAll(res.Body)
	if err != nil {
		n.m.t.Fatal(err)
	}
	return httpResponse{res.StatusCode, res.Header, string(respBody), time.Since(start)}
}

// readStale reads a run from the node's own copy.
func (n *node) readStale(ctx context.Context, workspace, run string) (doc client.Document[client.Run], err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.client.Base+"/topics/workspaces/"+workspace+"/runs/"+run+"?consistency=stale", nil)
	if err != nil {
		return doc, err
	}
	res, err := n.client.HTTPClient.Do(req)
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
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	survivor := m.nodes[2]
	run := m.submit(survivor, "single", "before", "")
	m.value(survivor, run)
	m.nodes[0].hardKill()
	m.nodes[1].hardKill()

	submit := `{"workspaceId":"` + m.workspace + `","module":"flows","target":"single","arguments":[["json","\"alone\""],["json","\"\""]]}`
	readPath := "/topics/workspaces/" + m.workspace + "/runs/" + run
	refusals := make(chan httpResponse, 2)
	go func() { refusals <- survivor.doRequest(http.MethodPost, "/api/submit_workflow", submit) }()
	go func() { refusals <- survivor.doRequest(http.MethodGet, readPath, "") }()
	for range 2 {
		r := <-refusals
		t.Logf("refused after %s: %s", r.elapsed.Round(time.Millisecond), r.body)
		if r.status != http.StatusServiceUnavailable || !strings.Contains(r.body, `"error":"no_quorum"`) {
			t.Errorf("status %d: %s", r.status, r.body)
		}
		if strings.Contains(r.body, `"outcome":`) == strings.Contains(r.body, "?consistency=stale") {
			t.Errorf("want either the outcome of a write or the hint for a read in %s", r.body)
		}
		if r.elapsed > noQuorumTimeout {
			t.Errorf("refusing the request took %s", r.elapsed)
		}
	}

	r := survivor.doRequest(http.MethodGet, readPath+"?consistency=stale", "")
	if r.status != http.StatusOK || !strings.Contains(r.body, `\"before\"`) && !strings.Contains(r.body, `"before"`) {
		t.Errorf("stale read: status %d: %s", r.status, r.body)
	}
	index, err := strconv.ParseUint(r.header.Get("Coflux-Index"), 10, 64)
	if err != nil || index == 0 {
		t.Errorf("Coflux-Index %q", r.header.Get("Coflux-Index"))
	}
	age, err := strconv.ParseInt(r.header.Get("Coflux-Stale-For"), 10, 64)
	if err != nil || age < 1 {
		t.Errorf("Coflux-Stale-For %q, although there is no leader", r.header.Get("Coflux-Stale-For"))
	}
	if r.elapsed > 2*time.Second {
		t.Errorf("a stale read took %s", r.elapsed)
	}
	m.checkMinorityCLI(survivor, run)

	// Restarting one of the two nodes restores the majority.
	m.nodes[0].start()
	m.value(survivor, m.submit(survivor, "single", "after", ""))
	m.settle(waitTimeout)
	m.verify(true)
}

// checkMinorityCLI checks what a user sees when querying the surviving node.
func (m *mesh) checkMinorityCLI(survivor *node, run string) {
	m.t.Helper()
	o := runBinary(m.t, m.dir, nil, 3*noQuorumTimeout, "coflux", "--host", survivor.host(), "runs", "list")
	if o.status != 0 || !strings.Contains(o.stdout, run) {
		m.t.Errorf("runs list: %s", o)
	}
	if want := `(?m)^no quorum: showing this node's local copy, last in contact with a leader \S+ ago$`; !regexp.MustCompile(want).MatchString(o.stderr) {
		m.t.Errorf("runs list does not report that its data is stale: %s", o)
	}
	o = runBinary(m.t, m.dir, nil, noQuorumTimeout, "coflux", "--host", survivor.host(), "nodes")
	if o.status != 0 || !strings.Contains(o.stdout, "gone") && !strings.Contains(o.stdout, "suspect") {
		m.t.Errorf("nodes: %s", o)
	}
}
