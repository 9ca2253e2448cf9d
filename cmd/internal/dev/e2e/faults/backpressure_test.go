//go:build e2e

package faults

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// A flood is refused for the sake of a small follower, and the advice in the error ends that.
func TestFloodOfSubmissionsIsRefused(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	m.Env = append(m.Env, "GOMEMLIMIT=60MiB")
	n, small := m.Nodes[0], m.Add()
	m.Env = nil
	m.Add()
	m.Ready()
	n.ExpectCLI("", "workspaces", "pause")
	arguments := strings.Repeat(`,["json", "\"`+strings.Repeat("x", 4000)+`\""]`, 7)[1:] // larger ones would be blobs
	body := fmt.Sprintf(`{"workspaceId": %q, "module": "flows", "target": "unserved", "arguments": [%s]}`, m.Workspace, arguments)
	var reply e2e.HTTPResponse
	for range 2000 {
		if reply = n.DoRequest("POST", "/api/submit_workflow", body, "Content-Type", "application/json"); reply.Status != http.StatusOK {
			break
		}
	}
	for _, want := range []string{`"overloaded"`, `"not_applied"`, "30 MiB of memory on node " + small.Name} {
		if reply.Status != http.StatusServiceUnavailable || !strings.Contains(reply.Body, want) {
			t.Fatalf("the last reply is %+v, want %s in it", reply, want)
		}
	}
	n.AwaitMention("has exhausted its quota of 30 MiB", "doctor")
	n.AwaitMention("largest consumer is flows/unserved in workspace default", "doctor")
	n.AwaitLog("(refusing new runs)")
	n.ExpectCLI("", "runs", "cancel", "--status", "backlog", "--workflow", "flows/unserved", "--yes")
	n.ExpectCLI("pause_workspace", "audit", "--no-runs", "--limit", "1")
	n.AwaitOutput("submitted", "submit", "--no-wait", "flows/hello", `"Joe"`)
}
