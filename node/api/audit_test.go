package api_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Each change and each refusal is recorded once, by the node that the client connected to, even if
// another node handles it.
func TestAudit(t *testing.T) {
	t.Parallel()
	m, noAuth, w, run := apitest.NodeWithInputs(t)
	reader, _ := m.Token(core.RoleRead, 0, "*")
	admin, _ := m.Token(core.RoleAdmin, 0, "*")
	revoked, id := m.Token(core.RoleAdmin, 0, "*")
	m.Must(&auth.RevokeToken{Token: id})
	leaderLog, laggingLog := apitest.OpenAudit(t), apitest.OpenAudit(t)
	m.Nodes.Audit = leaderLog
	leader := m.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true, Audit: leaderLog})
	follower := apitest.NewMemoryNode(t)
	follower.Behind, follower.Nodes.Leader = true, leader
	lagging := follower.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true, Audit: laggingLog})

	for _, c := range []struct{ token, method, path, body, want string }{
		{admin, "POST", "/api/create_workspace", `{"name":"fresh-$at"}`, "admin POST /api/create_workspace allowed fresh-$at"},
		{admin, "POST", "/api/create_workspace", `{"name":"default"}`, "admin POST /api/create_workspace bad_request default"},
		{reader, "POST", "/api/create_workspace", `{"name":"other"}`, "read POST /api/create_workspace forbidden"},
		{admin, "POST", "/api/submit_workflow", `{"workspaceId":"` + w + `","module":"no.such","target":"x"}`, "admin POST /api/submit_workflow bad_request no.such"},
		{"", "GET", "/api/nodes", "", "GET /api/nodes unauthorized"},
		{revoked, "GET", "/api/nodes", "", "admin GET /api/nodes unauthorized"},
		{reader, "GET", "/api/nodes", "", ""},
		{reader, "GET", "/topics/workspaces/" + w + "/runs/" + run, "", ""},
		{reader, "GET", "/topics/workspaces/" + w + "/runs/Rnone", "", ""},
		{reader, "POST", "/api/get_input", `{"inputId":"` + run + `/i1"}`, ""},
		{admin, "POST", "/api/nonsense", `{}`, "POST /api/nonsense not_found"},
	} {
		for nodeName, s := range map[string]*api.Server{"leader": leader, "lagging": lagging} {
			before := [2][]string{apitest.AuditLines(t, leaderLog), apitest.AuditLines(t, laggingLog)}
			var header []string
			if c.token != "" {
				header = []string{"Authorization", "Bearer " + c.token}
			}
			apitest.DoRequest(s, c.method, c.path, strings.ReplaceAll(c.body, "$at", nodeName), header...)
			added := [2][]string{apitest.AuditLines(t, leaderLog)[len(before[0]):], apitest.AuditLines(t, laggingLog)[len(before[1]):]}
			local, remote := added[0], added[1]
			if s == lagging {
				local, remote = remote, local
			}
			var want []string
			if c.want != "" {
				want = []string{strings.ReplaceAll(c.want, "$at", nodeName)}
			}
			for i := range local { // an unnamed token is identified by its ID
				_, local[i], _ = strings.Cut(local[i], " ")
				local[i] = strings.TrimSpace(local[i])
			}
			if !slices.Equal(local, want) || len(remote) > 0 {
				t.Errorf("%s %s %s at %s: recorded %q on that node and %q on the other node", c.method, c.path, c.body, nodeName, local, remote)
			}
		}
	}

	body := apitest.DoRequest(leader, "GET", "/api/audit?limit=3&since=1", "", "Authorization", "Bearer "+admin).Body.String()
	var doc apitype.Audit
	if err := json.Unmarshal([]byte(body), &doc); err != nil || len(doc.Entries) != 3 || doc.Total <= 3 || doc.Missing == nil {
		t.Errorf("%v: %s", err, body)
	}
	if strings.Contains(body, admin) {
		t.Error("a token is in the audit log")
	}
	if r := apitest.DoRequest(leader, "GET", "/api/audit", "", "Authorization", "Bearer "+reader); r.Code != 403 {
		t.Errorf("a reader gets %d", r.Code)
	}
}
