package version

import (
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	stamped := func(modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20261217182800-0123456789ab+dirty"},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified}}}
	}
	for _, tt := range []struct {
		commit string
		info   *debug.BuildInfo
		want   string
	}{
		{"", nil, Release},
		{"", &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, Release},
		{"", stamped("false"), Release + "+0123456789"},
		{"", stamped("true"), Release + "+0123456789.modified"},
		{"", &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20261217182800-0123456789ab"}}, Release + "+0123456789"},
		{"", &debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}}, Release},
		{"fedcba9876543210", stamped("true"), Release + "+fedcba9876"},
	} {
		if got := formatVersion(tt.commit, tt.info); got != tt.want {
			t.Errorf("commit %q, %+v: %s, want %s", tt.commit, tt.info, got, tt.want)
		}
	}
}
