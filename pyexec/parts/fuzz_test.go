package parts

import (
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"
)

// FuzzParseKey parses arbitrary keys, which come from URLs. An accepted plan must survive a round
// trip, refer only to earlier objects, and write as many bytes as Overhead predicts.
func FuzzParseKey(f *testing.F) {
	for _, key := range []string{"", "k", "k.b", "k.a-l.b-m.p.0.1", "k.b-l.p.0.0-m.p.1.+0", "k.p.0", "k.b-l.b.0", "k.b-l.p.99999999999999999999"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		plan, ok := ParseKey(key)
		if ok != (len(plan) > 0) {
			t.Fatalf("ParseKey returned %v, %t", plan, ok)
		} else if !ok {
			return
		}
		if again, _ := ParseKey(plan.Key()); !reflect.DeepEqual(again, plan) {
			t.Errorf("%v has the key %q, which is parsed as %v", plan, plan.Key(), again)
		}
		for i, o := range plan {
			for _, part := range o.parts {
				if o.kind != kindPickle || part < 0 || part >= i {
					t.Errorf("object %d of kind %c has the part %d", i, o.kind, part)
				}
			}
		}
		var joined bytes.Buffer
		err := plan.Write(&joined, func(source string) (io.ReadCloser, int64, error) {
			return io.NopCloser(strings.NewReader(source)), int64(len(source)), nil
		})
		if want := int(plan.Overhead()) + len(strings.Join(plan.Sources(), "")); err != nil || joined.Len() != want {
			t.Errorf("wrote %d bytes, want %d: %v", joined.Len(), want, err)
		}
	})
}
