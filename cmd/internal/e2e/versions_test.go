package e2e

import (
	"regexp"
	"testing"
)

// TestVersionsAreToldApart runs 0.1.0, 0.2.0 and this build in one mesh. The first two report the
// same version, and are built without a commit, as from a source archive.
func TestVersionsAreToldApart(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	current := m.program
	for _, commit := range baseline(t)[from9a33083f : from9a33083f+2] {
		m.program = buildNode(t, checkout(t, commit), "")
		m.add("--repo", "flows")
	}
	expect := func(n *node, command, want string) {
		t.Helper()
		await(t, waitTimeout, func() string {
			if o := n.cli(command); !regexp.MustCompile(want).MatchString(o.stdout) {
				return command + " through " + n.name + ": want " + want + " in:\n" + o.stdout + o.stderr
			}
			return ""
		})
	}
	expect(m.nodes[0], "doctor", `unknown +versions +0\.1\.0 on n1; 0\.1\.0 or 0\.2\.0 on n2`)
	expect(m.nodes[0], "nodes", `(?s)n2 [^\n]* 0\.1\.0 or 0\.2\.0 .*too old to tell`)

	m.program = current
	m.add("--repo", "flows")
	m.ready()
	for _, n := range m.nodes[1:] {
		for _, command := range []string{"nodes", "doctor"} {
			expect(n, command, `different versions: 0\.1\.0 on n1; 0\.2\.0 on n2; \S+ on n3`)
		}
	}
}
