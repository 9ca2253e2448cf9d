package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		pattern, name string
		want          bool
	}{
		{"*", "prod", true}, {"*", "*", true}, {"*", "a/*", true},
		{"prod", "prod", true}, {"prod", "production", false}, {"prod", "prod/eu", false}, {"prod", "*", false}, {"prod", "prod/*", false},
		{"prod/*", "prod/eu", true}, {"prod/*", "prod/eu/1", true}, {"prod/*", "prod", false}, {"prod/*", "production", false},
		{"prod/*", "prod/*", true}, {"prod/*", "prod/eu/*", true}, {"prod/eu/*", "prod/*", false}, {"prod/*", "*", false},
	} {
		if got := query.CoversPattern(tt.pattern, tt.name); got != tt.want {
			t.Errorf("covers(%s, %s) = %v", tt.pattern, tt.name, got)
		}
	}
	for pattern, want := range map[string]bool{"*": true, "a": true, "a/*": true, "a/b": true, "a/b/*": true, "": false, "/*": false, "a*": false, "*/a": false, "a/**": false, "a/*/b": false, "a//*": false} {
		if auth.ValidPattern(pattern) != want {
			t.Errorf("validPattern(%q) = %v", pattern, !want)
		}
	}
}
