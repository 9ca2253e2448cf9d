package state

import "strings"

// ReasonCode identifies a reason of a result on which decisions depend. It is stored and sent as its
// Text, in Result.Reason, which is what older versions write and compare.
type ReasonCode int

// The reason codes.
const (
	// ReasonOther is any reason that is only displayed, or none.
	ReasonOther ReasonCode = iota
	// ReasonEffectUnknown means that the function has raised coflux.EffectUnknown.
	ReasonEffectUnknown
	// ReasonEffectRefused means that the function has raised coflux.EffectRefused.
	ReasonEffectRefused
	// ReasonChangedCode means that a replay was stopped because a new call may repeat or contradict
	// something recorded, whatever has changed.
	ReasonChangedCode
	// ReasonNotStarted marks a call that an interrupted workflow made before its clean-up.
	ReasonNotStarted
	// ReasonRerun marks an attempt that a rerun has ended.
	ReasonRerun
	// ReasonRepaired marks an attempt that a repair has superseded.
	ReasonRepaired
	// ReasonOutcomeDeleted means that the run that provided the outcome was deleted.
	ReasonOutcomeDeleted
	// ReasonCancelledByExecution is followed by the ID of the execution that cancelled this one.
	ReasonCancelledByExecution
	// ReasonFilledDisk marks an attempt that its node has killed to keep its disk reserve.
	ReasonFilledDisk
	// ReasonUnknownCall means that it was stopped at the unknown outcome of a task with on_unknown="stop".
	ReasonUnknownCall
	// ReasonExpired is followed by the duration of expires=. Clients recognize its first two words.
	ReasonExpired

	reasonCodeCount
)

// Text returns the Result.Reason for the code. These texts are persisted, and must never change.
func (c ReasonCode) Text() string {
	switch c {
	case ReasonEffectUnknown:
		return "its effect is unknown"
	case ReasonEffectRefused:
		return "its effect was refused"
	case ReasonChangedCode:
		return "the code has changed"
	case ReasonNotStarted:
		return "it was not started, because its workflow had been cancelled or had timed out"
	case ReasonRerun:
		return "the step was rerun"
	case ReasonRepaired:
		return "the step was repaired"
	case ReasonOutcomeDeleted:
		return "its outcome is no longer known, because the run that provided it was deleted"
	case ReasonCancelledByExecution:
		return "cancelled by execution "
	case ReasonFilledDisk:
		return "it was filling its node's disk"
	case ReasonUnknownCall:
		return "the outcome of a call is unknown"
	case ReasonExpired:
		return "it expired, because it did not start within "
	default:
		return ""
	}
}

// ReasonCode classifies the reason of r, which may be nil.
func (r *Result) ReasonCode() ReasonCode {
	if r == nil {
		return ReasonOther
	}
	for c := range reasonCodeCount {
		hasDetail := c == ReasonCancelledByExecution || c == ReasonExpired
		if detail, found := strings.CutPrefix(r.Reason, c.Text()); found && (hasDetail || detail == "") {
			return c
		}
	}
	return ReasonOther
}

// CancelledBy returns the execution ID of ReasonCancelledByExecution, or "" for any other reason.
func (r *Result) CancelledBy() string {
	if id, ok := strings.CutPrefix(r.Reason, ReasonCancelledByExecution.Text()); ok {
		return id
	}
	return ""
}
