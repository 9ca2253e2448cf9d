//go:build e2e

package compat

import (
	"regexp"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

// TestVersionsAreToldApart runs 0.1.0, 0.2.0 and this build in one mesh. The first two report the
// same version, and are built without a commit, as from a source archive.
func TestVersionsAreToldApart(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	current := m.Program
	for _, commit := range e2e.Baseline(t)[e2e.From9a33083f : e2e.From9a33083f+2] {
		m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), "")
		m.Add("--repo", "flows")
	}
	expect := func(n *e2e.Node, command, want string) {
		t.Helper()
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if o := n.CLI(command); !regexp.MustCompile(want).MatchString(o.Stdout) {
				return command + " through " + n.Name + ": want " + want + " in:\n" + o.Stdout + o.Stderr
			}
			return ""
		})
	}
	expect(m.Nodes[0], "doctor", `unknown +versions +0\.1\.0 on n1; 0\.1\.0 or 0\.2\.0 on n2`)
	expect(m.Nodes[0], "nodes", `(?s)n2 [^\n]* 0\.1\.0 or 0\.2\.0 .*too old to tell`)

	m.Program = current
	m.Add("--repo", "flows")
	m.Ready()
	for _, n := range m.Nodes[1:] {
		for _, command := range []string{"nodes", "doctor"} {
			expect(n, command, `different versions: 0\.1\.0 on n1; 0\.2\.0 on n2; \S+ on n3`)
		}
	}
}

// TestReleaseWithDevVersionIsNamed runs 0.3.0, 0.4.0 and 0.5.0, which report the suffix -dev,
// alongside this build. Each node corrects the versions of the releases before it.
func TestReleaseWithDevVersionIsNamed(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Add("--repo", "flows")
	for _, commit := range e2e.Baseline(t)[e2e.FromE7d9da17 : e2e.FromF643f01f+1] {
		m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
		m.Add("--repo", "flows")
	}
	for i, versions := range []string{
		"0.3.0+e7d9da17 on n2; 0.4.0+f4ae0209 on n3; 0.5.0+f643f01f on n4",
		"0.3.0-dev+e7d9da17 on n2; 0.4.0-dev+f4ae0209 on n3; 0.5.0-dev+f643f01f on n4",
		"0.3.0+e7d9da17 on n2; 0.4.0-dev+f4ae0209 on n3; 0.5.0-dev+f643f01f on n4",
		"0.3.0+e7d9da17 on n2; 0.4.0+f4ae0209 on n3; 0.5.0-dev+f643f01f on n4",
	} {
		for _, command := range []string{"nodes", "doctor"} {
			m.Nodes[i].AwaitOutput(`different versions: `+regexp.QuoteMeta(versions)+`; \S+ on n1`, command)
		}
	}
}
