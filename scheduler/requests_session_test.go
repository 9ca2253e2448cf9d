package scheduler

import (
	"reflect"
	"testing"
)

// Agents make every request that has a session, except the one that opens it, which a relay never
// forwards as a request.
func TestSessionOf(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		r := k.empty()
		field := reflect.ValueOf(r).Elem().FieldByName("Session")
		if field.IsValid() {
			field.SetString("S1")
		}
		_, opens := r.(*OpenSession)
		session := SessionOf(r)
		if want := field.IsValid() && !opens; (session != nil) != want || want && *session != "S1" {
			t.Errorf("%s: %v", k.name, session)
		}
	}
}
