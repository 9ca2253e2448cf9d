package core

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file reports the decision after which an upgraded mesh can no longer be downgraded. Every
// such decision passes through PutSchema, so no feature needs a check of its own.

// DowngradeEnd describes a decision that rules out a downgrade.
type DowngradeEnd struct {
	// Release is the version that can no longer run in the mesh.
	Release string `codec:"r"`
	// Cause is a clause such as "moving queued runs needs newer data formats".
	Cause string `codec:"c"`
}

func (e *DowngradeEnd) String() string {
	return fmt.Sprintf("the mesh can no longer be downgraded to version %s, because %s", e.Release, e.Cause)
}

// refusal returns the error for a client that wants to confirm the decision first.
func (e *DowngradeEnd) refusal() *Error {
	return Refuse(CodeWouldEndDowngrade, "after this change, %s", e)
}

// RecordUpgrade remembers that a member has restarted with a newer version than the previous release.
func (d *Decision) RecordUpgrade(before, after *state.Member) {
	hasChanged := after.Version != before.Version || after.Schema != before.Schema
	if before.Schema == state.Baseline && after.Supports(state.Baseline) && hasChanged {
		d.Put(&state.Setting{Name: state.SettingPreviousSchema, Value: state.Baseline})
	}
}
