package scheduler_test

import (
	"reflect"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// Every request that has a session comes from an agent, except OpenSession, which a relay never
// forwards as a request.
func TestSessionField(t *testing.T) {
	t.Parallel()
	for _, k := range scheduler.Kinds {
		r := k.NewRequest()
		field := reflect.ValueOf(r).Elem().FieldByName("Session")
		if field.IsValid() {
			field.SetString("S1")
		}
		_, isOpenSession := r.(*sessions.OpenSession)
		session := core.SessionField(r)
		if want := field.IsValid() && !isOpenSession; (session != nil) != want || want && *session != "S1" {
			t.Errorf("%s: %v", k.Name, session)
		}
	}
}
