package environment

import (
	"reflect"
	"strings"
	"testing"
)

func TestMinimalTargets(t *testing.T) {
	node := func(python, platform string) Target { return Target{Python: python, Platform: platform} }
	got := MinimalTargets([]Target{
		node("3.12.4", "x86_64 glibc 2.39"), node("3.12.10", "x86_64 glibc 2.4"), node("3.12.1", "x86_64 glibc 2.31"), node("3.11.2", "x86_64 glibc 2.36"),
		node("3.12.1", "aarch64 glibc 2.36"), node("3.12.1", "x86_64 musl"),
	})
	want := []Target{node("3.12.1", "aarch64 glibc 2.36"), node("3.11.2", "x86_64 glibc 2.36"), node("3.12.1", "x86_64 glibc 2.4"), node("3.12.1", "x86_64 musl")}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func TestSpecCoversNodes(t *testing.T) {
	s := Spec{Blobs: []string{"a"}, Names: []string{"a.whl"}, Targets: []Target{{Python: "3.12.1", Platform: "x86_64 glibc 2.31"}, {Python: "3.12.1", Platform: "x86_64 musl"}}}
	for node, want := range map[[2]string]bool{
		{"3.12.0", "x86_64 glibc 2.31"}: true,
		{"3.12.9", "x86_64 glibc 2.40"}: true,
		{"3.12.9", "x86_64 musl"}:       true,
		{"3.12.9", "x86_64 glibc 2.4"}:  false,
		{"3.1.2", "x86_64 glibc 2.31"}:  false,
		{"3.12.1", "aarch64 musl"}:      false,
	} {
		if got := s.Covers([]Target{{Python: node[0], Platform: node[1]}}); got != want {
			t.Errorf("%v: %v", node, got)
		}
	}
	s.Excluded = []string{"3.9"}
	old, supported := Target{Python: "3.9.2", Platform: "x86_64 musl"}, Target{Python: "3.12.1", Platform: "x86_64 musl"}
	if !s.Covers([]Target{old, supported}) || s.Covers([]Target{old}) || s.Covers([]Target{supported, {Python: "3.10.2", Platform: "x86_64 musl"}}) {
		t.Error("a Python version excluded by requires-python should need no packages as long as another node is covered")
	}
	if _, err := s.target(old.Python, old.Platform); err == nil || !strings.Contains(err.Error(), "excludes Python 3.9") {
		t.Errorf("excluded node: got %v", err)
	}
	s.Targets[0].Wheels = []int{1}
	if _, err := s.target("3.12.0", "x86_64 glibc 2.31"); err == nil || !strings.Contains(err.Error(), "is corrupt") {
		t.Errorf("missing wheel: %v", err)
	}
}
