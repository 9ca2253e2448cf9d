//go:build !linux || portable

package workdir

import "testing"

func TestTempRootIsShort(t *testing.T) {
	for tmpdir, want := range map[string]string{"/var/folders/zz/zyxvpxvq6csfxvn_n0000000000000/T/": "/tmp", "/chosen": "/chosen"} {
		t.Setenv("TMPDIR", tmpdir)
		if got := tempRoot(); got != want {
			t.Errorf("TMPDIR=%s: got %s, want %s", tmpdir, got, want)
		}
	}
}
