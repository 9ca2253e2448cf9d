package filescan

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// epoch is the Unix time that the tests treat as second 0.
const epoch = 1_000_000_000

// fileAt returns a file written at the given second, as listed by a server that uses the content as
// the ETag.
func fileAt(second int64, path, content string) File {
	return File{Path: "/" + path, Size: int64(len(content)), Modified: (epoch + second) * 1000, ChangeTime: (epoch + second) * 1e9, ETag: "=" + content}
}

// copied returns f as it is after a copy that preserves its modification time.
func copied(second int64, f File) File {
	f.ChangeTime = (epoch + second) * 1e9
	return f
}

func movedTo(path string, f File) File {
	f.Path = "/" + path
	return f
}

// watcher is a trigger whose state is serialized between polls.
type watcher struct {
	*testing.T
	source  state.Source
	parts   map[string][]byte
	written int // parts written by the latest poll
	last    *Poll

	upgradedAt int64
}

// poll runs one poll and returns the groups of files that start runs, such as "a b | c".
func (w *watcher) poll(second int64, files ...File) string {
	w.Helper()
	if w.source.What == nil {
		w.source.What = []string{"/**"}
	}
	listing, err := NewListing(&w.source)
	must(w.T, err)
	for _, text := range w.source.What {
		p, _ := Parse(text)
		for _, f := range files {
			must(w.T, listing.add(p, strings.TrimPrefix(f.Path, p.Folder), func() (File, bool) { return f, true }))
		}
	}
	return w.compare(second, listing)
}

func (w *watcher) compare(second int64, listing *Listing) string {
	w.Helper()
	m, err := Load(maps.Clone(w.parts))
	must(w.T, err)
	m.UpgradedAt = w.upgradedAt
	w.last = m.Compare(listing, (epoch+second)*1000, os.Open)
	var groups []string
	for _, g := range w.last.Ready {
		var names []string
		for _, f := range g.Files {
			w.last.MarkStarted(f)
			names = append(names, f.Path[f.root:])
		}
		if len(names) > 0 {
			groups = append(groups, strings.Join(names, " "))
		}
	}
	w.last.Finish()
	changed, dropped := m.Changes()
	if w.written = len(changed); w.parts == nil {
		w.parts = map[string][]byte{}
	}
	maps.Copy(w.parts, changed)
	maps.DeleteFunc(w.parts, func(name string, _ []byte) bool { return slices.Contains(dropped, name) })
	return strings.Join(groups, " | ")
}

// step is a poll and the runs that it must start.
type step struct {
	second int64
	files  []File
	want   string
}

func poll(second int64, want string, files ...File) step { return step{second, files, want} }

func (w *watcher) runSteps(steps ...step) {
	w.Helper()
	for _, s := range steps {
		if got := w.poll(s.second, s.files...); got != s.want {
			w.Errorf("second %d: runs for %q, want %q; %s", s.second, got, s.want, w.last.WaitReason())
		}
	}
}

func (w *watcher) wantNote(text string) {
	w.Helper()
	if notes := strings.Join(w.last.Notes(), "\n"); !strings.Contains(notes, text) {
		w.Errorf("no note contains %q:\n%s", text, notes)
	}
}

type scenario struct {
	source state.Source
	steps  []step
}

func runScenarios(t *testing.T, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) { (&watcher{T: t, source: s.source}).runSteps(s.steps...) })
	}
}

func TestWhenFileTriggersRun(t *testing.T) {
	t.Parallel()
	const day = 24 * 60 * 60
	a, grown, b := fileAt(0, "a", "1"), fileAt(1, "a", "12"), fileAt(0, "b", "2")
	withQuietPeriod, batch := state.Source{Rest: 10_000}, state.Source{Rest: 10_000, Batch: state.BatchAll}
	empty := fileAt(0, "big.csv", "")
	runScenarios(t, map[string]scenario{
		"waits until the file settles":  {withQuietPeriod, []step{poll(0, "", a), poll(10, "", grown), poll(19, "", grown), poll(20, "a", grown), poll(99, "", grown)}},
		"the clock goes backward":       {withQuietPeriod, []step{poll(3600, "", a), poll(0, "", a), poll(10, "a", a), poll(-3600, "", a)}},
		"renamed, then changed":         {steps: []step{poll(0, "a", a, a), poll(1, "", a), poll(2, "a", grown)}},
		"oldest first":                  {steps: []step{poll(9, "z a b", fileAt(2, "b", ""), fileAt(2, "a", ""), fileAt(1, "z", ""))}},
		"an unavailable share":          {steps: []step{poll(0, "a", a), poll(1, ""), poll(90*day, ""), poll(91*day, "", a)}},
		"missing for a long time":       {steps: []step{poll(0, "a b", a, b), poll(1, "", b), poll(31*day, "", b), poll(32*day, "a", a, b)}},
		"skip existing files":           {state.Source{SkipExisting: true}, []step{poll(0, "", a), poll(1, "b", a, b)}},
		"no existing files to skip":     {state.Source{SkipExisting: true}, []step{poll(0, ""), poll(1, "a", a)}},
		"a batch waits for all files":   {batch, []step{poll(0, "", a), poll(10, "", a, b), poll(20, "a b", a, b)}},
		"a batch does not wait forever": {batch, []step{poll(0, "", b), poll(300, "", b, a), poll(310, "b", b, grown)}},
		"a Firefox download":            {steps: []step{poll(0, "", empty, fileAt(0, "big.Xy3_a.csv.part", "1")), poll(1, "big.csv", fileAt(1, "big.csv", "12"))}},
		"an empty file":                 {steps: []step{poll(0, "big.csv", empty, fileAt(0, "other.csv.part", "1"))}},
	})
}

func TestContentIsComparedWhenSizeAndTimeAreEqual(t *testing.T) {
	t.Parallel()
	v1, v2, v3 := fileAt(0, "a", "1"), copied(5, fileAt(0, "a", "2")), copied(9, fileAt(0, "a", "3"))
	withQuietPeriod, content := state.Source{Rest: 10_000}, state.Source{ByContent: true}
	runScenarios(t, map[string]scenario{
		"replaced":             {steps: []step{poll(0, "a", v1), poll(1, ""), poll(5, "a", v2), poll(6, "", v2), poll(7, "a", copied(7, v1))}},
		"only a new ctime":     {steps: []step{poll(0, "a", v1), poll(1, "", copied(1, v1))}},
		"touch":                {steps: []step{poll(0, "a", v1), poll(1, "a", fileAt(1, "a", "1"))}},
		"a new path":           {steps: []step{poll(0, "a", v1), poll(1, "b", movedTo("b", v1)), poll(2, "sub/b", movedTo("sub/b", v1))}},
		"changes must settle":  {withQuietPeriod, []step{poll(0, "", v1), poll(10, "a", v1), poll(11, "", v2), poll(20, "", v3), poll(29, "", v3), poll(30, "a", v3)}},
		"changed and reverted": {withQuietPeriod, []step{poll(0, "", v1), poll(10, "a", v1), poll(11, "", v2), poll(12, "", copied(12, v1)), poll(99, "", copied(12, v1))}},
		"repeated chmod":       {withQuietPeriod, []step{poll(0, "", v1), poll(5, "", copied(5, v1)), poll(10, "", copied(10, v1)), poll(15, "a", copied(15, v1))}},
		"existing, replaced":   {state.Source{SkipExisting: true}, []step{poll(0, "", v1), poll(5, "a", v2)}},

		"by content: moved":      {content, []step{poll(0, "a", v1), poll(1, "", movedTo("b", v1)), poll(2, "", movedTo("b", v1))}},
		"by content: restored":   {content, []step{poll(0, "a", v1), poll(1, "", fileAt(-1, "a", "1")), poll(5, "a", v2)}},
		"by content: duplicates": {content, []step{poll(0, "a", v1, fileAt(1, "b", "1")), poll(1, "", v1, fileAt(1, "b", "1"))}},
	})
}

func TestMovingFileWithinPatternDoesNotLoop(t *testing.T) {
	t.Parallel()
	a := fileAt(0, "in/a", "1")
	w := &watcher{T: t}
	w.runSteps(poll(0, "in/a", a), poll(1, "", movedTo("in/done/a", a)), poll(2, "", movedTo("Archive/2026/1-a", a)))
	w.wantNote("moved to a subfolder after their run: /Archive/2026/1-a")
	w.runSteps(poll(3, "done/b", fileAt(0, "done/b", "2")), poll(4, "in/alt/a", movedTo("in/alt/a", a)), poll(5, "", movedTo("in/alt/a", a)))
	w.wantNote("started another run for moved or copied files")
	w.runSteps(poll(6, "", movedTo("in/alt/alt/a", a)), poll(7, "2026/12/12/a", movedTo("2026/12/12/a", a)), poll(8, "", fileAt(8, "done/copy", "1")))

	object := func(second int64, key string) File {
		f := fileAt(second, key, "1")
		f.Path = "s3://bucket" + f.Path
		return f
	}
	w = &watcher{T: t, source: state.Source{What: []string{"s3://bucket/**"}}}
	w.runSteps(poll(0, "a", object(0, "a")), poll(5, "", object(5, "done/a")))
}

func TestDeliveryToOutputDirectoryIsNotAMove(t *testing.T) {
	t.Parallel()
	a, copied := fileAt(0, "in/a", "1"), fileAt(1, "done/a", "1")
	runScenarios(t, map[string]scenario{
		"the other file still exists":        {steps: []step{poll(0, "in/a", a), poll(1, "archive/a", a, fileAt(1, "archive/a", "1"))}},
		"the same report each day":           {steps: []step{poll(0, "completed/1", fileAt(0, "completed/1", "1")), poll(1, ""), poll(2, "completed/2", fileAt(2, "completed/2", "1"))}},
		"the other file was removed earlier": {steps: []step{poll(0, "in/a", a), poll(1, ""), poll(15, "completed/b", fileAt(15, "completed/b", "1"))}},
		"copied, then deleted":               {state.Source{Rest: 2000}, []step{poll(0, "", a), poll(2, "in/a", a), poll(3, "", a, copied), poll(4, "", copied), poll(5, "", copied)}},
		"copies do not loop":                 {steps: []step{poll(0, "in/a", a), poll(1, "done/a", a, copied), poll(2, "", a, copied, fileAt(2, "done/done/a", "1"))}},
	})
}

func TestWideningThePattern(t *testing.T) {
	t.Parallel()
	old, missed, lateCopy := fileAt(-100, "old.CSV", "1"), fileAt(5, "missed.CSV", "2"), copied(9, fileAt(-100, "late.csv", "3"))
	for existing, want := range map[bool]string{true: "late.csv old.CSV missed.CSV", false: "late.csv missed.CSV"} {
		w := &watcher{T: t, source: state.Source{What: []string{"/*.csv"}, SkipExisting: !existing}}
		w.runSteps(poll(0, "", old), poll(5, "", old, missed))
		w.wantNote("skips files that do not match: /missed.CSV and 1 more")
		w.source.What = []string{"/*.csv", "/*.CSV"}
		w.runSteps(poll(10, want, old, missed, lateCopy), poll(11, "", old, missed, lateCopy))
		if !existing {
			w.wantNote("because of existing=False; touch a file to start a run: /old.CSV")
		}
	}
}

// legacyState returns the state that version 0.1.0 stores after starting runs for files.
func legacyState(files ...File) map[string][]byte {
	stamps, parts := map[identity]int64{}, map[string][]byte{}
	for _, f := range files {
		stamps[fileIdentity(f)] = stampStarted
	}
	encodeTable(parts, stampsPrefix, stamps, binary.AppendVarint)
	return parts
}

func TestUpgradeStartsNoRun(t *testing.T) {
	t.Parallel()
	a, marker, unfinished := fileAt(0, "a", "1"), fileAt(1, "_SUCCESS", ""), fileAt(2, "b", "1")
	(&watcher{T: t, parts: legacyState(a)}).runSteps(poll(5, "", copied(3, a)), poll(6, "", copied(6, a)), poll(7, "a", copied(7, fileAt(0, "a", "2"))))
	(&watcher{T: t, parts: legacyState(a), source: state.Source{Marker: "_SUCCESS"}}).runSteps(poll(5, "", a, marker, unfinished), poll(99, "", a, marker, unfinished))
	(&watcher{T: t, parts: legacyState(), source: state.Source{SkipExisting: true}}).runSteps(poll(5, "a", a))

	// Version 0.1.0 did not detect these files.
	w := &watcher{T: t, parts: legacyState(), source: state.Source{What: []string{"/[2026] in/*"}}}
	w.runSteps(poll(5, "", fileAt(0, "[2026] in/a", "1")), poll(6, "[2026] in/b", fileAt(0, "[2026] in/a", "1"), fileAt(0, "[2026] in/b", "1")))
	w.wantNote("missed")
	nested := fileAt(0, "day=1/a", "1")
	(&watcher{T: t, parts: legacyState(), source: state.Source{Marker: "_SUCCESS"}}).runSteps(poll(5, "", nested, marker), poll(99, "", nested, marker))

	// A trigger that was paused finds the files that were delivered after the upgrade.
	delivered := []File{nested, marker, copied(50, fileAt(0, "x/day=2/a", "1")), copied(51, fileAt(1, "x/_SUCCESS", ""))}
	w = &watcher{T: t, parts: legacyState(), source: state.Source{Marker: "_SUCCESS"}, upgradedAt: (epoch + 10) * 1000}
	w.runSteps(poll(99, "", delivered...), poll(100, "x/day=2/a", delivered...))
}

// A node running version 0.1.0 reads only the stamps.
func TestStampsSufficeToRecordTriggeredFiles(t *testing.T) {
	t.Parallel()
	a, b := fileAt(0, "a", "1"), fileAt(0, "b", "1")
	w := &watcher{T: t, source: state.Source{Rest: 1000}}
	w.runSteps(poll(0, "", a), poll(1, "a", a, b))
	maps.DeleteFunc(w.parts, func(name string, _ []byte) bool { return !strings.HasPrefix(name, "files ") })
	if !maps.EqualFunc(w.parts, legacyState(a), slices.Equal) {
		t.Errorf("stamps %q, want %q", w.parts, legacyState(a))
	}
}

func TestFilesOnDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	name := filepath.Join(dir, "a")
	w := &watcher{T: t, source: state.Source{What: []string{dir}}}
	// change writes a byte, and keeps the modification time constant.
	change := func(size, offset int64, b byte, want string) {
		t.Helper()
		initial, _, _ := stat(name)
		for current := initial; current.ChangeTime == initial.ChangeTime; current, _, _ = stat(name) { // ctime has coarse resolution
			file, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
			must(t, err)
			must(t, file.Truncate(size))
			_, err = file.WriteAt([]byte{b}, offset)
			must(t, err)
			must(t, file.Close())
			must(t, os.Chtimes(name, time.Unix(epoch, 0), time.Unix(epoch, 0)))
		}
		listing, _ := NewListing(&w.source)
		p, _ := Parse(dir)
		must(t, listing.AddFolder(t.Context(), p))
		if got := w.compare(0, listing); got != want {
			t.Errorf("after writing %d at offset %d of a %d-byte file: runs for %q, want %q", b, offset, size, got, want)
		}
	}
	change(5000, 2500, 0, "a")
	change(5000, 2500, 0, "")
	change(5000, 2500, 1, "a")
	change(1<<40, 0, 0, "a") // sparse, and only sampled
	change(1<<40, 1<<40-1, 1, "a")
}

func TestUnreadableFiles(t *testing.T) {
	t.Parallel()
	f := fileAt(0, "dev", "1") // opening it succeeds, but reading it fails
	f.ETag = ""
	(&watcher{T: t}).runSteps(poll(0, "dev", f), poll(1, "", copied(1, f)))
	w := &watcher{T: t, source: state.Source{ByContent: true}}
	if w.runSteps(poll(0, "b", f, fileAt(0, "b", "2"))); w.last.Err == nil {
		t.Error("a file whose content is unknown is skipped silently")
	}
}

// Files are added, removed and added again in numbers that make the tables split and merge. Each
// file gets one run, and a new file rewrites one part of each table.
func TestEachFileGetsOneRun(t *testing.T) {
	t.Parallel()
	rng, w, runs := rand.New(rand.NewPCG(1, 1)), &watcher{T: t}, map[string]int{}
	var all []File
	for i := range 9000 {
		all = append(all, fileAt(0, fmt.Sprint(i), "1"))
	}
	count := func(names string) {
		for name := range strings.FieldsSeq(names) {
			runs[name]++
		}
	}
	for second := range int64(8) {
		from := rng.IntN(1000 * int(second+1))
		count(w.poll(second, all[from:from+rng.IntN(1000)]...))
	}
	count(w.poll(8, all...))
	if counts := slices.Compact(slices.Sorted(maps.Values(runs))); len(runs) != len(all) || !slices.Equal(counts, []int{1}) {
		t.Errorf("%d files with run counts %v, want one run for every file", len(runs), counts)
	}
	if w.poll(9, all...); w.written != 0 {
		t.Errorf("an empty poll wrote %d parts", w.written)
	}
	if w.poll(10, append(all, fileAt(0, "new", "1"))...); w.written != 2 || len(w.parts) != 17 {
		t.Errorf("one new file wrote %d of %d parts", w.written, len(w.parts))
	}
	w.poll(11, all[0])
	if w.poll(40*24*60*60, all[0]); len(w.parts) != 3 {
		t.Errorf("got %d parts for one file, want 3", len(w.parts))
	}
}
