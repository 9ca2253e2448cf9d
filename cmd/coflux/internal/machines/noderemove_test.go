package machines

import "testing"

func TestMatchesNodeTag(t *testing.T) {
	t.Parallel()
	for tag, nodes := range map[string]map[string]bool{
		"db1":                            {"db1": true, "db10": false, "db": false},
		"db1-example-com":                {"db1.example.com": true, "db2.example.com": false},
		"a-machine-with-a-very-long-nam": {"a-machine-with-a-very-long-name": true, "a-machine": false},
	} {
		for node, want := range nodes {
			if matchesNodeTag(tag, node) != want {
				t.Errorf("matchesNodeTag(%q, %q) = %v", tag, node, !want)
			}
		}
	}
}
