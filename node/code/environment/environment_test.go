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
	if _, err := s.target(old); err == nil || !strings.Contains(err.Error(), "excludes Python 3.9") {
		t.Errorf("excluded node: got %v", err)
	}
	s.Targets[0].Wheels = []int{1}
	if _, err := s.target(Target{Python: "3.12.0", Platform: "x86_64 glibc 2.31"}); err == nil || !strings.Contains(err.Error(), "is corrupt") {
		t.Errorf("missing wheel: %v", err)
	}
}

func TestSelectedPython(t *testing.T) {
	const platform = "x86_64 musl"
	spec := Spec{Blobs: []string{"a", "b", "c"}, Names: []string{"uv-1-py3-none-any.whl", "a-1-cp314-cp314-any.whl", "a-1-cp314-cp314t-any.whl"}, Targets: []Target{
		{Python: "3.11.2", Platform: platform}, {Python: "3.13.0", Platform: platform}, {Python: "3.14.0", Platform: platform, Wheels: []int{1}},
		{Python: "3.14.0", FreeThreaded: true, Platform: platform, Wheels: []int{2}},
	}}
	available := Targets([]string{"3.13.1", "3.14.2", "3.14.0t", "3.12.0", "3.11.9"}, "", platform)
	for selected, want := range map[string]string{"": "3.13.1", "3.11": "3.11.9", "3.14": "3.14.2", "3.14t": "3.14.0t", "3.10": "3.13.1", "3.12": "3.13.1"} {
		spec.Python = selected
		if got := available[spec.Select(available)].Version(); got != want {
			t.Errorf("%q selects %s, want %s", selected, got, want)
		}
	}
	spec.Targets = spec.Targets[:3]
	if _, err := spec.target(available[2]); err == nil || !strings.Contains(err.Error(), "a-1-cp314-cp314-any.whl, which does not work with the free-threaded") {
		t.Errorf("a wheel for the GIL: %v", err)
	}
	spec.Targets[2].Wheels = []int{2}
	if !spec.HasPackagesFor(available[2]) {
		t.Error("a version from before 0.6.0 with free-threaded wheels should keep working")
	}
	if !spec.HasPackagesFor(Target{Python: "3.13.0", FreeThreaded: true, Platform: platform}) {
		t.Error("pure Python packages should work with a free-threaded build")
	}
}

func TestMacPackagesNeedTheSameCPUAndNoOlderSystem(t *testing.T) {
	spec := Spec{Blobs: []string{"key"}, Names: []string{"uv-1-py3-none-any.whl"}, Targets: []Target{{Python: "3.12.1", Platform: "x86_64 macos 15"}}}
	for platform, want := range map[string]bool{
		"x86_64 macos 15": true, "x86_64 macos 26": true, "x86_64 macos 14": false, "arm64 macos 15": false, "x86_64 glibc 2.36": false,
	} {
		if got := spec.HasPackagesFor(Target{Python: "3.12.1", Platform: platform}); got != want {
			t.Errorf("%s: got %v, want %v", platform, got, want)
		}
	}
}
