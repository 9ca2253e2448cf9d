package tabletests

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestPreviewWithOtherPackagesDoesNotUseCacheOfBase(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	base := r.Workspace()
	joinsEarlierCall := func(workspace, wheel string) bool {
		deploy := rig.Deployment(workspace, "bundle", 0)
		deploy.Environment = fmt.Appendf(nil, `{"names":[%q]}`, wheel)
		r.OK(deploy)
		submit := rig.SubmitRun(workspace, r.Now)
		submit.Cache = &state.Cache{All: true}
		return r.Execution(r.OK(submit).ExecutionID).Result != nil
	}
	joinsEarlierCall(base, "six-1.0-py3-none-any.whl")
	if !joinsEarlierCall(r.NewWorkspace("p", "same", base), "six-1.0-py2.py3-none-any.whl") {
		t.Error("a preview with the same versions does not use the cache")
	}
	if joinsEarlierCall(r.NewWorkspace("p", "upgraded", base), "six-2.0-py3-none-any.whl") {
		t.Error("a preview with another version uses the cache")
	}
}
