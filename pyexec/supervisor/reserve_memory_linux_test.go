//go:build !portable

package supervisor

import "testing"

// In each case, 1 MiB of a reserve of 128 MiB is lost between two polls, beside a larger task
// of a constant size.
func TestFindGrowing(t *testing.T) {
	for name, c := range map[string]struct {
		resident func(lost int64) int64
		want     int64 // the loss at which they are blamed, or 0
	}{
		"a leak":                       {func(lost int64) int64 { return 5000 + lost }, 9},
		"another program":              {func(int64) int64 { return 5000 }, 0},
		"mostly another program":       {func(lost int64) int64 { return 5000 + lost/4 }, 0},
		"a leak after another program": {func(lost int64) int64 { return 5000 + max(lost-50, 0) }, 57},
	} {
		g, got := &memoryGuard{server: &server{}}, int64(0)
		g.Reserves.Memory = 128 << 20
		for lost := int64(1); lost <= 128 && got == 0; lost++ {
			resident := func() map[uint64]int64 { return map[uint64]int64{1: c.resident(lost) << 20, 2: 9000 << 20} }
			if growing := g.findGrowing(-lost<<20, resident); growing != nil {
				if got = lost; len(growing) != 1 || growing[0] != 1 {
					t.Errorf("%s: %v are blamed", name, growing)
				}
			}
		}
		if got != c.want {
			t.Errorf("%s: the executors were blamed after %d MiB, want %d", name, got, c.want)
		}
	}
}
