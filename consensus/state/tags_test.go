package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTagsHaveCanonicalForm(t *testing.T) {
	t.Parallel()
	for want, tags := range map[string][]Tags{
		"":                              {nil, {}, {"gpu": {}}},
		"gpu:true;":                     {{"gpu": {"true"}}, {"gpu": {"true", "true"}}, {"gpu": {"true"}, "cpu": nil}},
		"gpu:a100,h100;region:eu;":      {{"region": {"eu"}, "gpu": {"h100", "a100"}}, {"gpu": {"a100", "h100"}, "region": {"eu", "eu"}}},
		"gpu:a100;gpux:1;region:eu,us;": {{"gpux": {"1"}, "region": {"us", "eu"}, "gpu": {"a100"}}},
	} {
		for _, tags := range tags {
			if got := tags.Canonical(); got != want {
				t.Errorf("%v is formatted as %q, want %q", tags, got, want)
			}
		}
		parsed := Tags{}
		for _, r := range ParseRequires(want) {
			parsed[r.Name] = r.Values
		}
		if got := parsed.Canonical(); got != want {
			t.Errorf("%q was parsed as %v", want, parsed)
		}
	}
}

func TestClassesDifferByRequirements(t *testing.T) {
	s := New()
	var rows []Row
	for i, requires := range []string{"gpu:a;region:eu;", "", "gpu:b;", "gpu:a;", "", "gpux:1;"} {
		e := newExecution("R1", i+1)
		e.Requires = requires
		rows = append(rows, e)
	}
	other := newExecution("R2", 1)
	other.Target = "u"
	commit(t, s, 1, put(append(rows, other)...))
	v := s.View()
	var got []string
	for c := range v.Classes() {
		n := 0
		for e := range v.Queue(c) {
			if e.Class() != c {
				t.Errorf("%s is in the queue of %v", e.ID(), c)
			}
			n++
		}
		got = append(got, c.Target+" "+c.Requires+" "+string(rune('0'+n)))
	}
	want := []string{"t  2", "t gpu:a; 1", "t gpu:a;region:eu; 1", "t gpu:b; 1", "t gpux:1; 1", "u  1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	first, _ := v.ClassFrom("")
	for prefix, want := range map[string]string{"": "u ", "\x00": "t gpu:a;", "gpu:": "t gpux:1;", "gpu:a;": "t gpu:b;"} {
		if c, ok := v.ClassFrom(first.PositionAfter(prefix)); !ok || c.Target+" "+c.Requires != want {
			t.Errorf("the class after %q is %v, want %q", prefix, c, want)
		}
	}
	if c, ok := v.ClassFrom((Class{Workspace: "W1", Module: "m", Target: "u", Type: TypeTask}).PositionAfter("")); ok {
		t.Errorf("got class %v after the last one", c)
	}
}
