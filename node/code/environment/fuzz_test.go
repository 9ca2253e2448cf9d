package environment

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// FuzzSpec parses the spec that clients send with a deployment. Every node stores and reads the
// spec, so it must never cause a crash.
func FuzzSpec(f *testing.F) {
	f.Add(`{"from":"uv.lock","lock":"ab","blobs":["aa","bb"],"names":["uv.whl","six.whl"],"targets":[{"python":"3.12.1","platform":"x86_64 glibc 2.36","tool":0,"wheels":[1]}]}`)
	f.Add(`{"blobs":["aa"],"names":[],"targets":[{"python":"3.12","platform":"x86_64 glibc 2.17","tool":-1,"wheels":[0,7]}],"excluded":["3.10"]}`)
	f.Add(`{"targets":[{"python":"","platform":"","tool":0}]}`)
	nodes := []Target{{Python: "3.12.3", Platform: "x86_64 glibc 2.36"}, {Python: "3.10.1", Platform: "aarch64 musl 1.2"}, {}}
	f.Fuzz(func(t *testing.T, text string) {
		var s Spec
		if json.Unmarshal([]byte(text), &s) != nil {
			return
		}
		anyTarget := false
		for _, n := range nodes {
			selected, err := s.target(n)
			if anyTarget = anyTarget || err == nil; err != nil {
				continue
			}
			if id := s.id(selected, interpreter.Probe{Executable: "python3"}); len(id) != 16 {
				t.Errorf("invalid environment ID %q", id)
			}
			if len(selected.Wheels) > s.Packages() && !slices.Contains(s.Names, PathOrderWheel) {
				t.Errorf("the target has more than %d packages", s.Packages())
			}
		}
		if !anyTarget && s.Covers(nodes) {
			t.Error("the spec covers nodes on which it cannot be built")
		}
		if minimal := MinimalTargets(s.Targets); len(s.Targets) > 0 && len(minimal) == 0 || len(minimal) > len(s.Targets) || slices.ContainsFunc(minimal, func(k Target) bool { return k.Tool != 0 }) {
			t.Errorf("%d targets yield %d minimal targets", len(s.Targets), len(minimal))
		}
	})
}
