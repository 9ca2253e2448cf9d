package runs

import "testing"

func TestSearchQuery(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		words []string
		want  string
	}{
		{[]string{"4711", "by:ann"}, "4711 by:ann"},
		{[]string{"no store", "by:Ann Lee"}, `"no store" by:"Ann Lee"`},
		{[]string{"ValueError: no store"}, `"ValueError: no store"`},
		{[]string{`"no store" failed`}, `"no store" failed`},
	} {
		if got := searchQuery(c.words); got != c.want {
			t.Errorf("%q: %s", c.words, got)
		}
	}
}
