package suggest

import "testing"

func TestDistance(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to string
		want     int
	}{{"", "", 0}, {"", "ab", 2}, {"ab", "", 2}, {"kitten", "sitting", 3}, {"main", "mian", 2}, {"a", "b", 1}} {
		if got := Distance(c.from, c.to); got != c.want {
			t.Errorf("%s to %s: %d", c.from, c.to, got)
		}
	}
}

func TestClosest(t *testing.T) {
	t.Parallel()
	known := []string{"workspace", "host", "secure", "x"}
	for name, want := range map[string]string{"workspase": "workspace", "hots": "", "hos": "host", "Host": "host", "secret": "secure", "y": "", "nothing": ""} {
		if got := Closest(name, known); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
