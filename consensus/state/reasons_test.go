package state

import "testing"

// Released versions have stored these texts.
func TestReasonCodesOfStoredResults(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		reason      string
		code        ReasonCode
		cancelledBy string
	}{
		{"", ReasonOther, ""},
		{"cancelled on request", ReasonOther, ""},
		{"the step was rerun twice", ReasonOther, ""},
		{"its effect is unknown", ReasonEffectUnknown, ""},
		{"its effect was refused", ReasonEffectRefused, ""},
		{"the code has changed", ReasonChangedCode, ""},
		{"it was not started, because its workflow had been cancelled or had timed out", ReasonNotStarted, ""},
		{"the step was rerun", ReasonRerun, ""},
		{"the step was repaired", ReasonRepaired, ""},
		{"its outcome is no longer known, because the run that provided it was deleted", ReasonOutcomeDeleted, ""},
		{"cancelled by execution R1:2:1", ReasonCancelledByExecution, "R1:2:1"},
	} {
		if r := (&Result{Reason: test.reason}); r.ReasonCode() != test.code || r.CancelledBy() != test.cancelledBy {
			t.Errorf("%q: code %d, cancelled by %q; want %d, %q", r.Reason, r.ReasonCode(), r.CancelledBy(), test.code, test.cancelledBy)
		}
	}
	if code := (*Result)(nil).ReasonCode(); code != ReasonOther {
		t.Errorf("a missing result has code %d", code)
	}
}
