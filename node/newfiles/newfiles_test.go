package newfiles

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"a.csv", "B.CSV", ".hidden.csv", "c.csv.part", "~$d.csv", "e [1].csv", "f.tmp", "sub/g.csv", "sub/sub/h.csv", ".git/i.csv", "folder.csv/j.txt"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for link, to := range map[string]string{"sub/circle": dir, "broken.csv": "nowhere"} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for pattern, want := range map[string]string{
		"*.csv":         "a.csv, e [1].csv",
		"":              "B.CSV, a.csv, e [1].csv",
		"a.csv":         "a.csv",
		"sub":           "sub/g.csv",
		"*.tmp":         "f.tmp",
		".*":            ".hidden.csv",
		"[!a]*.csv":     "e [1].csv",
		"e [[]1].csv":   "e [1].csv",
		"*/*.csv":       "sub/g.csv",
		"*/sub/*":       "sub/sub/h.csv",
		"**/*.csv":      "a.csv, e [1].csv, sub/g.csv, sub/sub/h.csv",
		"sub/**":        "sub/g.csv, sub/sub/h.csv",
		"missing/*.csv": "the folder missing does not exist",
		"[a":            "[a has a [ without its ]: write [[] for the sign itself",
	} {
		var listing Listing
		p, err := Parse(dir + "/" + pattern)
		if err == nil {
			err = listing.AddFolder(t.Context(), p)
		}
		got := pathsOf(listing.Files)
		if err != nil {
			got = err.Error()
		}
		if got = strings.ReplaceAll(got, dir+"/", ""); got != want {
			t.Errorf("%s: %s, want %s", pattern, got, want)
		}
	}
}

func TestOthersAreThoseThatNoPatternMatches(t *testing.T) {
	t.Parallel()
	var listing Listing
	for _, pattern := range []string{"/in/*.csv", "/in/*.xlsx"} {
		p, _ := Parse(pattern)
		for _, name := range []string{"a.csv", "b.xlsx", "~$b.xlsx", ".c", "D.CSV"} {
			if err := listing.Add(p, name, func() (File, bool) { return File{Path: "/in/" + name}, true }); err != nil {
				t.Fatal(err)
			}
		}
	}
	if first, count := listing.Others(); first != "/in/D.CSV" || count != 1 {
		t.Errorf("%d others: %s", count, first)
	}
}

func pathsOf(files []File) string {
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	slices.Sort(paths)
	return strings.Join(paths, ", ")
}

// watcher is a trigger whose memory goes through its stored form between two looks.
type watcher struct {
	*testing.T
	source  state.Source
	parts   map[string][]byte
	written int // parts, by the latest look
}

// look gives the files that get runs.
func (w *watcher) look(second int64, files ...File) []File {
	w.Helper()
	listing := &Listing{Marker: w.source.Marker}
	p, _ := Parse("/**")
	for _, f := range files {
		if err := listing.Add(p, f.Path, func() (File, bool) { return f, true }); err != nil {
			w.Fatal(err)
		}
	}
	m, err := Recall(maps.Clone(w.parts))
	if err != nil {
		w.Fatal(err)
	}
	whole := m.Sort(&w.source, listing, (1e9+second)*1000).Whole
	for _, f := range whole {
		m.Started(f)
	}
	changed, dropped := m.Changes()
	if w.written = len(changed); w.parts == nil {
		w.parts = map[string][]byte{}
	}
	maps.Copy(w.parts, changed)
	maps.DeleteFunc(w.parts, func(name string, _ []byte) bool { return slices.Contains(dropped, name) })
	return whole
}

func TestWhenAFileGetsItsRun(t *testing.T) {
	t.Parallel()
	type look struct {
		second int64
		files  []File
		want   string
	}
	const day = 24 * 60 * 60
	a, grown, b := File{"a.csv", 1, 100}, File{"a.csv", 2, 101}, File{"b.csv", 1, 100}
	for name, c := range map[string]struct {
		source state.Source
		looks  []look
	}{
		"at rest":               {state.Source{Rest: 10_000}, []look{{0, []File{a}, ""}, {10, []File{grown}, ""}, {19, []File{grown}, ""}, {20, []File{grown}, "a.csv"}, {99, []File{grown}, ""}}},
		"the clock goes back":   {state.Source{Rest: 10_000}, []look{{3600, []File{a}, ""}, {0, []File{a}, ""}, {10, []File{a}, "a.csv"}, {-3600, []File{a}, ""}}},
		"renamed, then changed": {state.Source{}, []look{{0, []File{a, a}, "a.csv"}, {1, []File{a}, ""}, {2, []File{grown}, "a.csv"}}},
		"a share that is away":  {state.Source{}, []look{{0, []File{a}, "a.csv"}, {1, nil, ""}, {90 * day, nil, ""}, {91 * day, []File{a}, ""}}},
		"gone for long":         {state.Source{}, []look{{0, []File{a, b}, "a.csv, b.csv"}, {1, []File{b}, ""}, {31 * day, []File{b}, ""}, {32 * day, []File{a, b}, "a.csv"}}},
		"not those that exist":  {state.Source{SkipExisting: true}, []look{{0, []File{a}, ""}, {1, []File{a, b}, "b.csv"}}},
		"none existed":          {state.Source{SkipExisting: true}, []look{{0, nil, ""}, {1, []File{a}, "a.csv"}}},
		"markers": {state.Source{Marker: ".done"}, []look{{0, []File{a, b}, ""}, {1, []File{a, b, {"a.csv.done", 0, 100}, {"b.done", 0, 100}}, "a.csv, b.csv"},
			{2, []File{grown, {"a.csv.done", 0, 100}}, ""}, {3, []File{grown, {"a.csv.done", 0, 102}}, "a.csv"}}},
		"the marker of a folder": {state.Source{Marker: "_SUCCESS"}, []look{{0, []File{{"x/a", 1, 1}, {"y/a", 1, 1}, {"x/_SUCCESS", 0, 2}}, "x/a"}}},
		"a batch waits for all":  {state.Source{Rest: 10_000, Batch: state.BatchAll}, []look{{0, []File{a}, ""}, {10, []File{a, b}, ""}, {20, []File{a, b}, "a.csv, b.csv"}}},
		"but not for ever":       {state.Source{Rest: 10_000, Batch: state.BatchAll}, []look{{0, []File{b}, ""}, {300, []File{b, a}, ""}, {310, []File{b, grown}, "b.csv"}}},
	} {
		w := &watcher{T: t, source: c.source}
		for _, l := range c.looks {
			if got := pathsOf(w.look(l.second, l.files...)); got != l.want {
				t.Errorf("%s, at second %d: runs for %q, want %q", name, l.second, got, l.want)
			}
		}
	}
}

// Files come, go and come back in numbers at which the memory is split and joined. Each gets one run, and a new one rewrites one part.
func TestEachFileGetsOneRun(t *testing.T) {
	t.Parallel()
	rng, w, runs := rand.New(rand.NewPCG(1, 1)), &watcher{T: t}, map[File]int{}
	var all []File
	for i := range 9000 {
		all = append(all, File{fmt.Sprint(i), 1, 1})
	}
	for second := range int64(8) {
		from := rng.IntN(1000 * int(second+1))
		for _, f := range w.look(second, all[from:from+rng.IntN(1000)]...) {
			runs[f]++
		}
	}
	for _, f := range w.look(8, all...) {
		runs[f]++
	}
	if counts := slices.Compact(slices.Sorted(maps.Values(runs))); len(runs) != len(all) || !slices.Equal(counts, []int{1}) {
		t.Errorf("%d files have %v runs", len(runs), counts)
	}
	if w.look(9, all...); w.written != 0 {
		t.Errorf("a look that finds nothing writes %d parts", w.written)
	}
	if w.look(10, append(all, File{"new", 1, 1})...); w.written != 1 || len(w.parts) != 8 {
		t.Errorf("one new file writes %d parts of %d", w.written, len(w.parts))
	}
	w.look(11, all[0])
	if w.look(40*24*60*60, all[0]); len(w.parts) != 1 {
		t.Errorf("%d parts are left for one file", len(w.parts))
	}
}
