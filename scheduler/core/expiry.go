package core

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// NextRunExpiry returns the log time at which the next run expires unless it starts, or 0 for never.
func NextRunExpiry(v *state.View) int64 {
	if e := v.NextToExpire(); e != nil {
		return e.ExpiresAt()
	}
	return 0
}

// ExpireRun cancels the run that expires first.
func (d *Decision) ExpireRun() {
	e := d.NextToExpire()
	reason := state.ReasonExpired.Text() + (time.Duration(e.Job.Expires) * time.Millisecond).String()
	d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
}
