package operations

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
)

// Parallel callers interleave the numbers of their calls, so only a path tells them apart.
func TestStepSelectorFollowsPath(t *testing.T) {
	t.Parallel()
	steps := []*state.Step{{Number: 1, Module: "m", Target: "flow"}}
	for _, call := range []struct {
		parent int
		target string
	}{
		{1, "a"}, {1, "b"}, // steps 2 and 3
		{2, "fetch"}, {3, "fetch"}, {2, "fetch"}, {3, "fetch"}, // 4 to 7
		{4, "parse"}, {2, "helper"}, {9, "fetch"}, // 8 to 10
		{9, "a"}, {11, "fetch"}, // 11 is a recursive call
	} {
		steps = append(steps, &state.Step{Number: len(steps) + 1, Module: "m", Target: call.target, Parent: fmt.Sprintf("R1:%d:1", call.parent)})
	}
	for text, want := range map[string]string{
		"3":                            "[[3 3] [5 5] [7 7]]",
		"2/m/fetch":                    "[[4 4] [6 6] [8 8]]",
		"1 > 2-/m/a > 4-/m/fetch":      "[[4 4] [6 6] [8 8] [12 12]]",
		"1 > 3-/m/b > 5-/m/fetch":      "[[5 5] [7 7]]",
		"1 > 2-/m/a > 4-5,12-/m/fetch": "[[4 4] [8 8] [12 12]]",
		"1 > 3-/m/*":                   "[[3 3] [5 5] [7 7]]",
		"1 > 2-/m/fetch":               "[]",
	} {
		if got := fmt.Sprint(monitoring.ParseStepSelector(text).SelectSteps(slices.Values(steps))); got != want {
			t.Errorf("%s selects %s, want %s", text, got, want)
		}
	}
	for _, text := range []string{"0", "-1", "-1/m/a", "1 > ", " > 1", "1 > 2-", "2,3/m/a", "2-,/m/a", "2-x/m/a"} {
		if monitoring.ParseStepSelector(text) != nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
