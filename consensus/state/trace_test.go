package state

import (
	"strings"
	"testing"
)

func TestNewTraceContext(t *testing.T) {
	t.Parallel()
	const ids = "-0123456789abcdef0123456789abcdef-0011223344556677-01"
	const parent = "00" + ids
	long := "a=" + strings.Repeat("x", maxTraceState-2)
	for _, c := range []struct{ parent, vendors, want string }{
		{parent, "", parent},
		{parent, "a=1, b=2", parent + " a=1, b=2"},
		{"01" + ids + "-more", "", parent},
		{parent, long + ",b=2", parent + " " + long},
		{parent, long + "x", parent},
		{parent, "a=1\r\nHost: b", parent},
		{"", "a=1", ""},
		{"ff" + ids, "", ""},
		{parent + "-more", "", ""},
		{parent + "\n", "", ""},
		{strings.ToUpper(parent), "", ""},
		{"00-" + strings.Repeat("0", 32) + "-0011223344556677-01", "", ""},
		{strings.Replace(parent, "0011223344556677", "0000000000000000", 1), "", ""},
	} {
		if got := NewTraceContext(c.parent, c.vendors); string(got) != c.want || got.Sanitized() != got {
			t.Errorf("%q, %q: got %q, want %q", c.parent, c.vendors, got, c.want)
		}
	}
}
