package cli_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestParseTags(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		items []string
		want  map[string][]string
	}{
		{nil, map[string][]string{}},
		{[]string{"gpu"}, map[string][]string{"gpu": {"true"}}},
		{[]string{"region:eu", " region:us;gpu ", ""}, map[string][]string{"region": {"eu", "us"}, "gpu": {"true"}}},
		{[]string{":a", "b:"}, map[string][]string{"": {"a"}, "b": {""}}}, // left for the node to refuse
	} {
		if diff := cmp.Diff(tt.want, cli.ParseTags(tt.items)); diff != "" {
			t.Errorf("%q: %s", tt.items, diff)
		}
	}
}
