package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// AwaitFailure waits for a run to end without a value, and checks its result against a pattern.
func (n *Node) AwaitFailure(run, want string) {
	n.Mesh.T.Helper()
	result, err := n.Mesh.Result(n, run, WaitTimeout)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	if result.OK() || !regexp.MustCompile(want).Match(result.Raw) {
		n.Mesh.T.Errorf("run %s ended with %s, want a failure that matches %s", run, result.Raw, want)
	}
}

// Observations returns what the workflow of a run has recorded for its replay.
func (n *Node) Observations(run string) []client.Observation {
	n.Mesh.T.Helper()
	return Document[client.StepObservations](n, "runs", "observations", run).Observations
}

// PackedRuns returns the number of runs that the mesh has packed.
func (m *Mesh) PackedRuns(n *Node) int {
	m.T.Helper()
	doc, err := n.Client.History(m.T.Context())
	if err != nil {
		m.T.Fatal(err)
	}
	return doc.Value.Workspaces[m.Workspace].Runs
}

// RunDocumentJSON returns a run's document as a JSON string.
func (m *Mesh) RunDocumentJSON(n *Node, run string) string {
	m.T.Helper()
	var text string
	Await(m.T, WaitTimeout, func() string {
		o := n.CLI("runs", "inspect", run, "--no-wait", "-o", "json")
		if text = o.Stdout; o.Status != 0 {
			return o.Stderr
		}
		return ""
	})
	return text
}

// StartSubmitting starts three clients that submit continuously through all nodes. The returned
// function stops them and returns the number of submissions.
func (m *Mesh) StartSubmitting(prefix string) (stop func() int64) {
	ctx, cancel := context.WithCancel(m.T.Context())
	var wg sync.WaitGroup
	var count atomic.Int64
	for c := range 3 {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				first := (c + k) % 3
				nodes := slices.Concat(m.Nodes[first:], m.Nodes[:first])
				submitCtx, cancelSubmit := context.WithTimeout(m.T.Context(), WaitTimeout)
				if _, err := m.SubmitWithFailover(submitCtx, nodes, "single", fmt.Sprintf("%s%d.%d", prefix, c, k), ""); err != nil {
					m.T.Error(err)
				}
				cancelSubmit()
				count.Add(1)
				select {
				case <-time.After(100 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
	stop = func() int64 {
		cancel()
		wg.Wait()
		return count.Load()
	}
	m.T.Cleanup(func() { stop() }) // in case the test fails early
	return stop
}

// PayloadKey returns the blob key of a letter that is repeated to fill 1 MiB.
func PayloadKey(letter string) string {
	return fmt.Sprintf("%x", sha256.Sum256(bytes.Repeat([]byte(letter), 1<<20)))
}

// SubmitWithRetries starts a run that is retried up to the given number of times.
func (m *Mesh) SubmitWithRetries(n *Node, retries int, target, token string, extraArgs ...any) (run string) {
	m.T.Helper()
	return m.SubmitWithTimeout(n, retries, 0, target, token, extraArgs...)
}

// SubmitWithTimeout starts a run with a timeout per attempt, in milliseconds. 0 means no timeout.
func (m *Mesh) SubmitWithTimeout(n *Node, retries, timeout int, target, token string, extraArgs ...any) (run string) {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), WaitTimeout)
	defer cancel()
	m.Retries[token] = retries
	end := m.History.Invoke(checker.Event{Op: "submit", Client: token, Node: n.Name, Token: token})
	resp, err := n.Client.Submit(ctx, client.SubmitRequest{WorkspaceID: m.Workspace, Module: "flows", Target: target,
		Arguments: Arguments(append([]any{token}, extraArgs...)...), Options: map[string]json.RawMessage{
			"retries": json.RawMessage(`{"limit":` + strconv.Itoa(retries) + `}`), "timeout": json.RawMessage(strconv.Itoa(timeout))}})
	end(checker.Event{Run: resp.RunID}, err)
	if err != nil {
		m.T.Fatalf("submit %s through %s: %v", token, n.Name, err)
	}
	return resp.RunID
}

// AwaitValue waits for a run to finish with any value.
func (m *Mesh) AwaitValue(n *Node, run string) {
	m.T.Helper()
	if r, err := m.Result(n, run, WaitTimeout); err != nil || !r.OK() {
		m.T.Fatalf("run %s: %+v %v", run, r, err)
	}
}
