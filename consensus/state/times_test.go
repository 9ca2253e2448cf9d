package state

import (
	"reflect"
	"testing"
)

// Every new field that holds the time of a past event must be handled by ClampTimes.
func TestEveryTimeFieldIsClassified(t *testing.T) {
	t.Parallel()
	// Numbers that are not times, times that may be in the future, and times that the scheduler
	// adjusts itself.
	others := map[string]bool{
		"After": true, "At": true, "ExecuteAfter": true, "ExpiresAt": true, "First": true, "Last": true, "Lease": true, "MemoryLimit": true, "Size": true, "Request": true, "OpensAt": true,
		"LimitsVersion": true, "Until": true, "PausedUntil": true, "Delay": true, "Timeout": true, "Due": true, "ScheduledAt": true, "Value": true, "Time": true, "Count": true, "Item": true, "ExpectedMemory": true,
		"Version": true, "Started": true, "Number": true, "Order": true, "Ticket": true, "Read": true, "LastEvent": true, "LastWait": true, "CleanupTimeout": true,
		"EnvRevision": true, "Revision": true, "Next": true, "Deadline": true, "Backoff": true, "TimeLimit": true, "Hour": true, "Remind": true, "MutedUntil": true, "Window": true, "Expires": true,
	}
	for _, s := range specs {
		row := reflect.TypeOf(s.newRow()).Elem()
		for i := range row.NumField() {
			if f := row.Field(i); f.IsExported() && f.Type.Kind() == reflect.Int64 && !eventTimeFields[f.Name] && !others[f.Name] {
				t.Errorf("%s.%s: add it to eventTimeFields, or to others here", row.Name(), f.Name)
			}
		}
	}
}

func TestClampTimes(t *testing.T) {
	t.Parallel()
	old := &Execution{Run: "R", Step: 1, CreatedAt: 50, AssignedAt: 120, ExecuteAfter: 200}
	next, changed := ClampTimes(old, 100)
	if e := next.(*Execution); !changed || e.CreatedAt != 50 || e.AssignedAt != 100 || e.ExecuteAfter != 200 || old.AssignedAt != 120 {
		t.Errorf("changed = %v, got %+v from %+v", changed, next, old)
	}
	if _, changed := ClampTimes(old, 150); changed {
		t.Error("ClampTimes changed a row with no time after the limit")
	}
}
