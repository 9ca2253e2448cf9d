package health

import "strings"

// noteUnenforced adds one note for the development nodes, with the guarantees that they lack.
func (c checker) noteUnenforced(r *CheckResult) {
	var names, unenforced []string
	for _, n := range c.Mesh.Nodes {
		if d := c.nodeDiagnostics(n); len(d.Unenforced) > 0 {
			names, unenforced = append(names, n.Name), d.Unenforced
		}
	}
	if len(names) > 0 {
		r.note(nil, "run production nodes on Linux", "for development only (%s): %s", strings.Join(names, ", "), strings.Join(unenforced, "; "))
	}
}
