package scheduler

import (
	"reflect"
	"testing"
)

// Every request that has a session comes from an agent, except OpenSession, which a relay never
// forwards as a request.
func TestSessionField(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		r := k.newRequest()
		field := reflect.ValueOf(r).Elem().FieldByName("Session")
		if field.IsValid() {
			field.SetString("S1")
		}
		_, isOpenSession := r.(*OpenSession)
		session := SessionField(r)
		if want := field.IsValid() && !isOpenSession; (session != nil) != want || want && *session != "S1" {
			t.Errorf("%s: %v", k.name, session)
		}
	}
}
