package members

import (
	"slices"
	"testing"
)

// Regression test: two of three nodes that had each connected only to the third never discovered
// each other while the third was down.
func TestAbsentMemberAddressesAreKept(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		seen, previous, want []string
		others               int
	}{
		{[]string{"a"}, []string{"a", "b"}, []string{"a", "b"}, 2},
		{[]string{"c", "a"}, []string{"a", "b"}, []string{"a", "c"}, 2}, // b has another address now, or was removed
		{[]string{"a"}, nil, []string{"a"}, 2},
		{[]string{"b", "a"}, []string{"c"}, []string{"a", "b", "c"}, 0}, // the member table is not available yet
	} {
		if got := withMissing(c.seen, c.previous, c.others); !slices.Equal(got, c.want) {
			t.Errorf("%v after %v: %v, want %v", c.seen, c.previous, got, c.want)
		}
	}
}
