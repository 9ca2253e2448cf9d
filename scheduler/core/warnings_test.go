package core_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestDroppedWarningsAreMentioned(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	for i := range core.MaxWarnings + 3 {
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Warning: fmt.Sprint(i, strings.Repeat("é", core.MaxWarningLen))}})
	}
	got := r.Execution(root).Warnings
	if len(got) != core.MaxWarnings+1 || got[core.MaxWarnings] != core.MoreWarnings || !strings.HasSuffix(got[0], "é…") {
		t.Errorf("warnings = %.40q", got)
	}
}
