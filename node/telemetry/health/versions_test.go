package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Node a responds in each case.
func TestVersions(t *testing.T) {
	t.Parallel()
	withB := func(b apitype.NodeDiagnostics) *apitype.Diagnostics {
		b.ID = "id-b"
		return &apitype.Diagnostics{Nodes: []apitype.NodeDiagnostics{{ID: "id-a"}, b}}
	}
	var (
		responds = withB(apitype.NodeDiagnostics{})
		older    = withB(apitype.NodeDiagnostics{Error: "too old", Older: true})
		offline  = withB(apitype.NodeDiagnostics{Error: "offline"})
	)
	for _, c := range []struct {
		name, a, b   string
		diagnostics  *apitype.Diagnostics
		status, want string
	}{
		{"0.1.0 cannot tell", "0.1.0", "0.1.0", nil, Unknown, "0.1.0 on a; 0.1.0 or 0.2.0 on b."},
		{"0.1.0 with equal commits", "0.1.0+9a33083f48", "0.1.0+9a33083f48", nil, OK, "0.1.0+9a33083f48"},
		{"0.1.0 with different commits", "0.1.0+9a33083f48", "0.1.0+71f8ef24fb", nil, Failed, "0.1.0+9a33083f48 on a; 0.2.0+71f8ef24fb on b"},
		{"0.1.0 and a later version", "0.1.0", "0.3.0", nil, Failed, "0.1.0 on a; 0.3.0 on b"},
		{"a build before 0.1.0", "0.1.0-dev", "0.1.0", nil, Failed, "0.1.0 or 0.2.0 on b; 0.1.0-dev on a"},
		{"0.2.0 twice", "0.1.0", "0.1.0", responds, OK, "0.2.0"},
		{"0.2.0 and 0.1.0", "0.1.0", "0.1.0", older, Failed, "0.1.0 on b; 0.2.0 on a"},
		{"0.2.0 and an offline node", "0.1.0", "0.1.0", offline, Unknown, "0.1.0 or 0.2.0 on b; 0.2.0 on a."},
		{"0.2.0 and a later version", "0.1.0", "0.3.0", responds, Failed, "0.2.0 on a; 0.3.0 on b"},
		{"a later version is trusted", "0.3.0", "0.1.0", offline, Failed, "0.1.0 on b; 0.3.0 on a"},
	} {
		f := healthySnapshot()
		f.Mesh.Nodes[0].Self, f.Mesh.Nodes[0].Version, f.Mesh.Nodes[1].Version, f.Diagnostics = true, c.a, c.b, c.diagnostics
		r := Check(f, Options{}).Checks[slices.Index(Names(), "versions")]
		got := r.Summary
		for _, finding := range r.Findings {
			got += finding.Problem
		}
		if r.Status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s: %s %q, want %s %q", c.name, r.Status, got, c.status, c.want)
		}
	}
}
