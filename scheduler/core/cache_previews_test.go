package core_test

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
		installer := "uv-0." + workspace + "-py3-none-any.whl"
		deploy := rig.Deployment(workspace, "bundle", 0)
		if d := r.Store.View().Deployment(workspace, deploy.Name); d != nil {
			deploy.Expects = d.Current().Number
		}
		deploy.Environment = fmt.Appendf(nil, `{"names":[%q,%q],"targets":[{"tool":0}]}`, installer, wheel)
		r.OK(deploy)
		submit := rig.SubmitRun(workspace, r.Now)
		submit.Cache = &state.Cache{All: true}
		return r.Execution(r.OK(submit).ExecutionID).Result != nil
	}
	joinsEarlierCall(base, "six-1.0-py3-none-any.whl")
	if !joinsEarlierCall(r.NewWorkspace("p", "same", base), "six-1.0-py2.py3-none-any.whl") {
		t.Error("a preview with the same versions does not use the cache")
	}
	upgraded := r.NewWorkspace("p", "upgraded", base)
	for _, wheel := range []string{"six-2.0-py3-none-any.whl", "six-3.0-py3-none-any.whl"} {
		if joinsEarlierCall(upgraded, wheel) {
			t.Errorf("a preview with %s uses the cache", wheel)
		}
	}
}
