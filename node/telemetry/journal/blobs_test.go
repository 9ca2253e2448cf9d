package journal

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func referencedKeys(t *testing.T, j *Journal) []string {
	t.Helper()
	seen := map[string]bool{}
	must(t, j.References(func(key string) { seen[key] = true }))
	var keys []string
	for key := range seen {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func withBlob(run, key, fragment string) Entry {
	e := line(run, "e", 1, "see {x}")
	e.Values = map[string]Value{
		"x": {Type: "blob", Key: key, Size: 9, References: json.RawMessage(`[["execution","r:1:1","m","t"]]`)},
		"y": {Type: "raw", Data: json.RawMessage(`"blob"`), References: json.RawMessage(fmt.Sprintf(`[["fragment","pickle",%q,3,{"n":1}]]`, fragment))},
	}
	return e
}

func TestReferencesListsBlobsOfEntries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := open(t, dir, Options{})
	mustAppend(t, j, line("r", "e", 1, "plain"), withBlob("r", "b1", "f1"), withBlob("other", "b2", "f2"))
	want := []string{"b1", "b2", "f1", "f2"}
	if diff := cmp.Diff(want, referencedKeys(t, j)); diff != "" {
		t.Error(diff)
	}
	j.Stop()
	reopened := open(t, dir, Options{})
	if diff := cmp.Diff(want, referencedKeys(t, reopened)); diff != "" {
		t.Errorf("after a restart: %s", diff)
	}
}

// References that are not in the index are read from the file.
func TestReferencesOfSegmentsWithManyBlobs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := open(t, dir, Options{})
	for i := range maxBlobKeys {
		mustAppend(t, j, withBlob("r", fmt.Sprint("b", i), fmt.Sprint("f", i)))
	}
	if got := len(referencedKeys(t, j)); got != 2*maxBlobKeys {
		t.Errorf("%d keys", got)
	}
	j.Stop()
	if got := len(referencedKeys(t, open(t, dir, Options{}))); got != 2*maxBlobKeys {
		t.Errorf("%d keys after a restart", got)
	}
}

// An unreadable segment must not be mistaken for one without blobs.
func TestReferencesFailsOnUnreadableSegment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := open(t, dir, Options{})
	mustAppend(t, j, withBlob("r", "b", "f"))
	j.Stop()
	first := segmentFile(t, dir)
	j = open(t, dir, Options{})
	mustAppend(t, j, withBlob("r", "b2", "f2")) // so that Open does not read the first segment as the tail
	j.Stop()
	reopened := open(t, dir, Options{})
	must(t, os.Remove(first))
	must(t, os.Mkdir(first, 0o700))
	if err := reopened.References(func(string) {}); err == nil {
		t.Error("unreadable keys were skipped silently")
	}
}

// Entries that the size limit has dropped no longer reference blobs.
func TestReferencesAreDroppedWithSegments(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{MaxBytes: 64 << 10})
	mustAppend(t, j, withBlob("r", "first", "f"))
	for i := range 2000 {
		mustAppend(t, j, withBlob("r", fmt.Sprint("b", i), fmt.Sprint("f", i)))
		if i%10 == 0 {
		}
	}
	keys := referencedKeys(t, j)
	if slices.Contains(keys, "first") || !slices.Contains(keys, "b1999") || len(keys) > 2000 {
		t.Errorf("%d keys are referenced", len(keys))
	}
}
