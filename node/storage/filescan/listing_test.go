package filescan

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/s3"
)

func joinPaths(files []File) string {
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	slices.Sort(paths)
	return strings.Join(slices.Compact(paths), ", ")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// directoryWith returns a directory with empty files.
func directoryWith(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	return dir
}

// listMatches returns the matching paths under dir, or the error message.
func listMatches(t *testing.T, dir, pattern string, exclude ...string) string {
	listing, err := NewListing(&state.Source{Exclude: exclude})
	var p Pattern
	if err == nil {
		p, err = Parse(dir + "/" + pattern)
	}
	if err == nil {
		err = listing.AddFolder(t.Context(), p)
	}
	got := joinPaths(listing.Files)
	if err != nil {
		got = err.Error()
	}
	return strings.ReplaceAll(got, dir+"/", "")
}

func TestPatterns(t *testing.T) {
	t.Parallel()
	dir := directoryWith(t, "a.csv", "B.CSV", ".hidden.csv", "c.csv.part", "~$d.csv", "e [1].csv", "f.tmp", "sub/g.csv", "sub/sub/h.csv",
		".git/i.csv", "folder.csv/j.txt", "[2026] in/k.txt")
	must(t, os.Symlink(dir, filepath.Join(dir, "sub/loop")))
	must(t, os.Symlink("nowhere", filepath.Join(dir, "broken.csv")))
	for pattern, want := range map[string]string{
		"*.csv":           "a.csv, e [1].csv",
		"":                "B.CSV, a.csv, e [1].csv",
		"a.csv":           "a.csv",
		"sub":             "sub/g.csv",
		"*.tmp":           "f.tmp",
		".*":              ".hidden.csv",
		"[!a]*.csv":       "e [1].csv",
		"e [[]1].csv":     "e [1].csv",
		"[2026] in/*.txt": "[2026] in/k.txt",
		"[2026] in":       "[2026] in/k.txt",
		"*/*.csv":         "sub/g.csv",
		"*/sub/*":         "sub/sub/h.csv",
		"**/*.csv":        "a.csv, e [1].csv, sub/g.csv, sub/sub/h.csv",
		"sub/**":          "sub/g.csv, sub/sub/h.csv",
		"missing/*.csv":   "folder missing does not exist",
		"[a":              "[a has an unmatched [: write [[] to match a literal bracket",
	} {
		if got := listMatches(t, dir, pattern); got != want {
			t.Errorf("%s: %s, want %s", pattern, got, want)
		}
	}
}

func TestDefaultExclusions(t *testing.T) {
	t.Parallel()
	dir := directoryWith(t, "a.csv", "#recycle/a.csv", "sub/@eaDir/a.csv", "$RECYCLE.BIN/S-1/a.csv", "_temporary/0/a.csv", "__MACOSX/a.csv",
		"Thumbs.db", "Desktop.ini", "D.TMP", "a.csv._COPYING_", "c.csv_.gstmp", ".DS_Store")
	for pattern, want := range map[string]string{"**": "a.csv", "Thumbs.db": "Thumbs.db", "*.TMP": "D.TMP", "**/#recycle/*": "#recycle/a.csv"} {
		if got := listMatches(t, dir, pattern); got != want {
			t.Errorf("%s: %s, want %s", pattern, got, want)
		}
	}
}

func TestExclude(t *testing.T) {
	t.Parallel()
	dir := directoryWith(t, "a.csv", "a.bak", "done/b.csv", "done/x/c.csv", "in/done/d.csv", "in/e.bak", "undone/done")
	const withoutDone = "a.bak, a.csv, in/e.bak, undone/done"
	for exclude, want := range map[string]string{
		"done":             "a.bak, a.csv, in/e.bak",
		"done/":            withoutDone,
		"done/*":           withoutDone,
		"done/**":          withoutDone,
		"*/done/*":         withoutDone,
		"**/done/**":       withoutDone,
		"*.bak":            "a.csv, done/b.csv, done/x/c.csv, in/done/d.csv, undone/done",
		dir + "/done":      "a.bak, a.csv, in/done/d.csv, in/e.bak, undone/done",
		"done/*.csv":       "a.bak, a.csv, done/x/c.csv, in/e.bak, undone/done",
		filepath.Base(dir): "a.bak, a.csv, done/b.csv, done/x/c.csv, in/done/d.csv, in/e.bak, undone/done",
		"[":                `exclude="[" has an unmatched [: write [[] to match a literal bracket`,
	} {
		if got := listMatches(t, dir, "**", exclude); got != want {
			t.Errorf("%s: %s, want %s", exclude, got, want)
		}
	}
}

func TestBucketListings(t *testing.T) {
	t.Parallel()
	backend := s3mem.New()
	must(t, backend.CreateBucket("bbb"))
	keys := []string{"a.csv", "a.done", "_SUCCESS", "daily/", "daily/b.csv", "daily/deep/c.csv", "daily/_temporary/d.csv", "dailyish.csv"}
	for i := range 1500 {
		keys = append(keys, fmt.Sprint("archive/", i, ".txt"))
	}
	for _, key := range keys {
		_, err := backend.PutObject("bbb", key, nil, strings.NewReader(""), 0, nil)
		must(t, err)
	}
	var listRequests atomic.Int64
	handler := gofakes3.New(backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			listRequests.Add(1)
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	bucket, err := s3.OpenWith("bbb", "", map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"})
	must(t, err)
	for _, c := range []struct {
		pattern, marker, want string
		markers               int
		listRequests          int64
	}{
		{"*.csv", "", "a.csv, dailyish.csv", 0, 1},
		{"daily", "", "daily/b.csv", 0, 2},
		{"daily/", "", "daily/b.csv", 0, 1},
		{"dai*/**/*.csv", "", "daily/b.csv, daily/deep/c.csv", 0, 1},
		{"d*.csv", "_SUCCESS", "dailyish.csv", 1, 2},
		{"a.csv", ".done", "a.csv", 1, 3},
	} {
		listRequests.Store(0)
		listing, _ := NewListing(&state.Source{Marker: c.marker})
		p, _ := Parse("s3://bbb/" + c.pattern)
		must(t, listing.AddBucket(t.Context(), p, bucket))
		if got := strings.ReplaceAll(joinPaths(listing.Files), "s3://bbb/", ""); got != c.want || len(listing.markers) != c.markers || listRequests.Load() != c.listRequests {
			t.Errorf("%s: %s and %d markers with %d requests, want %+v", c.pattern, got, len(listing.markers), listRequests.Load(), c)
		}
	}
}
