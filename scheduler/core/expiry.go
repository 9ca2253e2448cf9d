package core

import (
	"fmt"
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

// ExpireRun cancels the run that expires first. Clients recognize the start of the reason.
func (d *Decision) ExpireRun() {
	e := d.NextToExpire()
	reason := fmt.Sprintf("it expired, because it did not start within %s", time.Duration(e.Job.Expires)*time.Millisecond)
	d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
}
