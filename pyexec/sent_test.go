package pyexec

import (
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// The tests in sdk/tests/connect run sent code in real processes.
func TestSentJobsShareProcessesByGroup(t *testing.T) {
	t.Parallel()
	baseCodebase := &codebase{}
	pool := newPool(Config{MaxIdle: 4}, workdir.Area{}, baseCodebase)
	keyOf := func(change func(*execution)) reuseKey {
		x := &execution{codebase: baseCodebase, job: protocol.Job{Run: "R1", Module: "__main__", Target: "f", Sent: &protocol.SentCode{ProcessGroup: "a"}}}
		change(x)
		return pool.reuse.reuseKeyOf(x, &x.job.Sent.Target)
	}
	base := keyOf(func(*execution) {})
	if base.maxCalls != sentCallsPerProcess {
		t.Fatalf("maxCalls = %d", base.maxCalls)
	}
	if other := keyOf(func(x *execution) { x.job.Run, x.job.Target = "R2", "g" }); other != base {
		t.Error("another target of the same group needs its own process")
	}
	for name, change := range map[string]func(*execution){
		"group":         func(x *execution) { x.job.Sent.ProcessGroup = "b" },
		"deployment":    func(x *execution) { x.codebase = &codebase{} },
		"secrets":       func(x *execution) { x.job.Secrets = map[string]string{"A": "1"} },
		"environment":   func(x *execution) { x.job.Environment = map[string]string{"CUDA_VISIBLE_DEVICES": "1"} },
		"memory limit":  func(x *execution) { x.limits = confine.Limits{Memory: 1 << 30} },
		"needs":         func(x *execution) { x.job.Sent.Target.Needs = map[string]float64{"cpu": 2} },
		"reuse_process": func(x *execution) { x.job.Sent.Target.Reuse = 5 },
	} {
		if key := keyOf(change); key == base || key.maxCalls == 0 {
			t.Errorf("a different %s has the key %+v", name, key)
		}
	}
	for name, change := range map[string]func(*execution){
		"no group":    func(x *execution) { x.job.Sent.ProcessGroup = "" },
		"a CPU limit": func(x *execution) { x.limits.CPU = 5 },
	} {
		if key := keyOf(change); key.maxCalls != 0 {
			t.Errorf("a job with %s shares its process", name)
		}
	}
}
