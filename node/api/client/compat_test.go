package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/compat"
)

// olderNode starts a node that serves under the path /flows, and lacks the new field labels until
// upgraded is set. It counts the submissions that it executes.
func olderNode(t *testing.T, upgraded *atomic.Bool, executed *atomic.Int32) (base string) {
	added := compat.Added
	t.Cleanup(func() { compat.Added = added })
	compat.Added = compat.Table{"POST /api/submit_workflow": {{Name: "labels.*", Flag: "--label"}}}
	node := httptest.NewServer(http.StripPrefix("/flows", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !upgraded.Load() && compat.Table{}.Check(w.Header(), r) != nil:
			w.WriteHeader(http.StatusConflict)
		case r.URL.Path == "/api/submit_workflow":
			executed.Add(1)
			_, _ = w.Write([]byte(`{"runId":"R1"}`))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	})))
	t.Cleanup(node.Close)
	return node.URL + "/flows"
}

var labeledRequest = SubmitRequest{WorkspaceID: "W1", Module: "m", Target: "t", Options: map[string]json.RawMessage{"labels": []byte(`{"a":"b"}`)}}

func TestNodeReplacedByOlderBuild(t *testing.T) {
	var upgraded atomic.Bool
	var executed atomic.Int32
	c := &Client{Base: olderNode(t, &upgraded, &executed)}
	upgraded.Store(true)
	if _, err := c.Submit(t.Context(), labeledRequest); err != nil {
		t.Fatal(err)
	}
	upgraded.Store(false)
	_, err := c.Submit(t.Context(), labeledRequest)
	apiErr, ok := errors.AsType[*Error](err)
	want := "the node at " + c.Base + " runs an older version that does not support labels (--label)"
	if !ok || apiErr.Code != CodeUpgradeNeeded || apiErr.Message != want || apiErr.Hint == "" || executed.Load() != 1 {
		t.Errorf("got %v after %d submissions, want %q after 1", err, executed.Load(), want)
	}
}

func TestFailoverToOlderNode(t *testing.T) {
	for reported, outcomeUnknown := range map[string]bool{"not_applied": false, "unknown": true} {
		first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"error":"behind","outcome":"` + reported + `"}`))
		}))
		t.Cleanup(first.Close)
		var executed atomic.Int32
		older := olderNode(t, new(atomic.Bool), &executed)
		c := &Client{Base: first.URL, Mesh: NewMesh(first.URL, older)}
		_, err := c.Submit(t.Context(), labeledRequest)
		if !IsCode(err, CodeUpgradeNeeded) || !strings.Contains(err.Error(), older) || executed.Load() != 0 ||
			strings.Contains(err.Error(), "may have been applied") != outcomeUnknown {
			t.Errorf("after %s: got %v, and %d submissions were executed", reported, err, executed.Load())
		}
	}
}
