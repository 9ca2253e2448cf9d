package agent

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// newIdleExecution returns an execution that has not started, on an agent without a runner.
func newIdleExecution(t *testing.T) *execution {
	a := New(Config{Clock: func() time.Duration { return 0 }})
	a.Ctx = t.Context()
	return newExecution(a, &wire.Assign{History: &calls.History{}}, "R1")
}

// A part that connectParts has missed would panic only at the first request that needs it.
func TestPartsAreConnected(t *testing.T) {
	t.Parallel()
	parts := reflect.ValueOf(newIdleExecution(t)).Elem()
	unsetAtStart := []string{"offers.state", "usage.latest", "usage.reported", "buffer.saveErr",
		"reporter.retryAfter", "reporter.inputs", "cleanup.interruption"}
	for part, value := range parts.Fields() {
		if value.Kind() != reflect.Struct {
			continue
		}
		for field, value := range value.Fields() {
			name := part.Name + "." + field.Name
			isReference := value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface
			if isReference && value.IsNil() && !slices.Contains(unsetAtStart, name) {
				t.Errorf("%s is nil", name)
			}
		}
	}
}
