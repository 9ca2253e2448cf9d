package agent

import (
	"strings"
	"testing"
)

func TestDescribeDistinguishesEventsFromQuestions(t *testing.T) {
	t.Parallel()
	e := newIdleExecution(t)
	e.waits.selects = map[int64]*pendingSelect{1: {handles: []string{"R1/i1", "R1/i2"}}}
	e.operations.setEventKey("R1/i1", "paid:7")
	want := `is waiting for the event "paid:7", an answer to input R1/i2`
	if got := e.describeLocked(); !strings.HasSuffix(got, want) {
		t.Errorf("the description is %q, want the suffix %q", got, want)
	}
}
