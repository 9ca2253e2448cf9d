package core_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestLimitNamePart(t *testing.T) {
	t.Parallel()
	long := `"` + string(slices.Repeat([]byte("a"), 99)) + `"`
	for data, want := range map[string]string{`"a b"`: "a b", "1": "1", "null": "null", `[1,"a"]`: `[1,"a"]`, `"a\nb"`: "", long: ""} {
		got := query.LimitNamePart(state.Value{Data: []byte(data)})
		if want == "" && len(got) != 16 || want != "" && got != want {
			t.Errorf("limitNamePart(%s) = %q, want %q", data, got, want)
		}
	}
}
