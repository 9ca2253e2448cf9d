package state

import (
	"bytes"
	"fmt"
	"testing"
)

// A store keeps the digests of its latest indexes, back to the snapshot that it was restored from.
func TestDigestAt(t *testing.T) {
	t.Parallel()
	s, restored := New(), New()
	want := map[uint64]uint64{}
	for i := range uint64(digestHistorySize + 100) {
		if i == digestHistorySize {
			var b bytes.Buffer
			if _, err := s.Freeze().WriteTo(&b); err != nil {
				t.Fatal(err)
			}
			if err := restored.Restore(&b); err != nil {
				t.Fatal(err)
			}
		}
		scratch := s.Scratch()
		if err := scratch.Try(put(&Setting{Name: "fence", Value: int64(i)})); err != nil {
			t.Fatal(err)
		}
		entry, err := scratch.Entry(1).Encode()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []*Store{s, restored} {
			if r == s || i >= digestHistorySize {
				if err := r.Apply(entry); err != nil {
					t.Fatal(err)
				}
			}
		}
		index, digest := s.Digest()
		want[index] = digest
	}
	for name, r := range map[string]struct {
		store *Store
		index uint64
		known bool
	}{
		"the latest index":             {s, digestHistorySize + 100, true},
		"the oldest retained index":    {s, 101, true},
		"an index that is too old":     {s, 100, false},
		"a future index":               {s, digestHistorySize + 101, false},
		"the index of the snapshot":    {restored, digestHistorySize, true},
		"an index before the snapshot": {restored, digestHistorySize - 1, false},
		"an index after the snapshot":  {restored, digestHistorySize + 7, true},
	} {
		if got, known := r.store.DigestAt(r.index); known != r.known || known && got != want[r.index] {
			t.Errorf("%s: %s, want %s", name, fmt.Sprint(got, known), fmt.Sprint(want[r.index], r.known))
		}
	}
}
