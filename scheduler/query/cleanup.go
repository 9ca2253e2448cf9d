package query

import "github.com/coflux-mesh/coflux/consensus/state"

// InheritCleanup passes the option and any interruption to an attempt that continues e.
func InheritCleanup(e, next *state.Execution) {
	if next.CleanupTimeout, next.Interruption = e.CleanupTimeout, e.Interruption; e.Interruption != nil {
		next.DeferKey = ""
	}
}

// ResumesCleanup reports whether next was set up by resumeCleanup.
func ResumesCleanup(prev, next *state.Execution) bool {
	return next.ReplayFrom > 0 && next.Interruption != nil && prev.Interruption != nil && prev.Result != nil && prev.Result.Retry == 0
}

func DescribeFailure(r *state.Result) string {
	if r.Error != nil {
		return r.Error.Summary()
	}
	return r.Reason
}

func NextCleanupDeadline(v *state.View) int64 {
	if e := v.NextCleanupDeadline(); e != nil {
		return e.Interruption.Deadline
	}
	return 0
}
