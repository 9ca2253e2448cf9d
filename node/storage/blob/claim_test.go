package blob

import (
	"slices"
	"testing"
)

func TestOnlyUnreleasedUploadsSurviveARestart(t *testing.T) {
	dir, released, pending := t.TempDir(), KeyOf([]byte("a")), KeyOf([]byte("b"))
	start := func() *Local {
		l, err := Open(dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		l.RecordUploads()
		return l
	}
	l := start()
	l.ClaimUploads("first", released, pending)
	l.ClaimUploads("second", pending)
	l.ReleaseUploads([]string{"first"})
	l = start()
	l.ReleaseUploads([]string{""})
	if keys, _ := l.Claimed(); !slices.Equal(keys, []string{pending}) {
		t.Errorf("claimed: %q", keys)
	}
}
