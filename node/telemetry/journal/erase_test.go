package journal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEraseKeepsOtherRunsAndTheirCursors(t *testing.T) {
	dir, neighbor := t.TempDir(), ""
	for i := 0; neighbor == "" || shardIndex(neighbor) != shardIndex("R"); i++ {
		neighbor = fmt.Sprint("N", i)
	}
	options := Options{MaxBytes: 1 << 20} // for several segments
	j := open(t, dir, options)
	var want []string
	for i := range 30 {
		mustAppend(t, j, line("R", "R:1:1", 1, strings.Repeat("personal", 40*i)), withBlob("R", "value", "fragment"))
		if i < 10 || i == 29 {
			want = append(want, fmt.Sprint(i))
			mustAppend(t, j, line(neighbor, neighbor+":1:1", 1, fmt.Sprint(i)))
		}
	}
	page, err := j.Query(t.Context(), Query{RunID: neighbor, Limit: 3})
	must(t, err)
	usage := NewUsage()
	must(t, j.AddUsage(usage))
	size, blobs := usage.Of("R")
	if others, _ := usage.Of(neighbor); size+others != j.Stats().Bytes || len(blobs) != 2 {
		t.Errorf("%d and %d bytes of %d, with blobs %v", size, others, j.Stats().Bytes, blobs)
	}

	must(t, j.Erase(slices.Values([]string{"R", "unknown"})))
	mustAppend(t, j, line(neighbor, neighbor+":1:1", 1, "later"))
	want = append(want[3:], "later")
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*.log"))
	for _, file := range files {
		if content, err := os.ReadFile(file); err != nil || bytes.Contains(content, []byte("personal")) {
			t.Errorf("%s still has the entries: %v", file, err)
		}
	}
	for range 2 {
		if got := texts(readAll(t, j, Query{RunID: neighbor, After: page.Cursor})); !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		if len(readAll(t, j, Query{RunID: "R"}))+len(referencedKeys(t, j)) > 0 || j.Stats().CorruptRegions > 0 || j.Stats().Bytes > size/2 {
			t.Errorf("keys %v, %+v", referencedKeys(t, j), j.Stats())
		}
		j.Stop()
		j = open(t, dir, options)
	}
}
