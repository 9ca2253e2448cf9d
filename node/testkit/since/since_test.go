package since

import (
	"reflect"
	"strings"
	"testing"
)

type retries struct {
	Limit int `codec:"l"`
}

type call[R any] struct {
	Steps []map[string]*R `codec:"s"`
	Next  *call[R]
}

func TestProblems(t *testing.T) {
	t.Parallel()
	type untagged struct {
		retries
		Jitter bool `codec:"j"`
	}
	type tagged struct {
		retries
		Window retries `since:"2.0.0" feature:"a window"`
		Hint   string  `since:"2.1.0,ignorable"`
	}
	type unnumbered struct {
		Jitter bool `since:"3.0.0" feature:"jitter"`
	}
	type unnamed struct {
		Jitter bool `since:"2.0.0"`
	}
	type marked struct {
		_     struct{} `since:"2.0.0" feature:"muting"`
		Until int
	}
	baseline := Describe(map[string]reflect.Type{"submit": reflect.TypeFor[call[retries]]()})
	for _, c := range []struct {
		root string
		typ  reflect.Type
		want string
	}{
		{"submit", reflect.TypeFor[call[retries]](), ""},
		{"submit", reflect.TypeFor[call[untagged]](), "the field s.j of submit is new, so it needs the tags"},
		{"submit", reflect.TypeFor[call[tagged]](), ""},
		{"submit", reflect.TypeFor[call[unnumbered]](), "needs a schema number for 3.0.0"},
		{"submit", reflect.TypeFor[call[unnamed]](), "needs the tag feature"},
		{"mute", reflect.TypeFor[retries](), "mute is new"},
		{"mute", reflect.TypeFor[marked](), ""},
	} {
		problems := Problems(baseline, map[string]reflect.Type{c.root: c.typ}, map[string]int{"2.0.0": 9})
		got := strings.Join(problems, "\n")
		if len(problems) > 1 || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s as %v: got %q, want %q", c.root, c.typ, got, c.want)
		}
	}
}
