package filescan

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

var successMarkerSource = state.Source{What: []string{"/**/*.json"}, Marker: "_SUCCESS", Batch: state.BatchAll}

func TestMarkers(t *testing.T) {
	t.Parallel()
	a, grown, b := fileAt(0, "a.csv", "1"), fileAt(1, "a.csv", "12"), fileAt(0, "b.csv", "2")
	part, marker, laterPart := fileAt(0, "x/a.json", "1"), fileAt(1, "x/_SUCCESS", ""), fileAt(20, "x/b.json", "2")
	twoTrees := []File{part, marker, fileAt(0, "y/day=1/a.json", "1"), fileAt(0, "y/day=2/a.json", "1"), fileAt(1, "y/_SUCCESS", ""), fileAt(0, "z/a.json", "1")}
	nextExport, hidden := []File{fileAt(3590, "x/a.json", "3"), fileAt(3591, "x/_SUCCESS", ""), fileAt(3592, "x/b.json", "4")}, fileAt(2, "x/.data.sha256", "")
	settleSource := successMarkerSource
	settleSource.Rest = 60_000
	runScenarios(t, map[string]scenario{
		"a suffix": {state.Source{Marker: ".done"}, []step{poll(0, "", a, b), poll(1, "a.csv b.csv", a, b, fileAt(0, "a.csv.done", ""), fileAt(0, "b.done", "")),
			poll(2, "", grown, fileAt(0, "a.csv.done", "")), poll(3, "a.csv", grown, fileAt(2, "a.csv.done", ""))}},
		"a run for each tree": {successMarkerSource, []step{poll(1, "", twoTrees...), poll(2, "x/a.json | y/day=1/a.json y/day=2/a.json", twoTrees...)}},
		"a used marker": {successMarkerSource, []step{poll(1, "", part, marker), poll(2, "x/a.json", part, marker), poll(3, "", marker),
			poll(20, "", marker, laterPart), poll(99, "", marker, laterPart), poll(100, "", fileAt(100, "x/_SUCCESS", ""), laterPart), poll(101, "x/b.json", fileAt(100, "x/_SUCCESS", ""), laterPart)}},
		"a marker without files":   {successMarkerSource, []step{poll(1, "", marker), poll(11, "", marker), poll(20, "", marker, laterPart), poll(99, "", marker, laterPart)}},
		"the next export, by scp":  {successMarkerSource, []step{poll(1, "", part, marker), poll(2, "x/a.json", part, marker), poll(3600, "", nextExport...), poll(3610, "x/a.json x/b.json", nextExport...)}},
		"a hidden file":            {state.Source{Marker: "_SUCCESS"}, []step{poll(2, "", part, marker, hidden), poll(12, "x/a.json", part, marker, hidden)}},
		"yesterday's marker":       {successMarkerSource, []step{poll(20, "", fileAt(-86400, "x/_SUCCESS", ""), laterPart), poll(99, "", fileAt(-86400, "x/_SUCCESS", ""), laterPart)}},
		"an old marker, preserved": {successMarkerSource, []step{poll(20, "", copied(20, marker), laterPart), poll(99, "", copied(20, marker), laterPart)}},
		"settle time":              {settleSource, []step{poll(1, "", part, marker), poll(60, "", part, marker), poll(61, "x/a.json", part, marker)}},
		"rsync has stalled":        {successMarkerSource, []step{poll(1, "", part, marker, fileAt(1, "x/.b.json.Ab3dEf", "")), poll(999, "", part, marker, fileAt(1, "x/.b.json.Ab3dEf", ""))}},
		"a marker after each file": {successMarkerSource, []step{poll(1, "", part, marker), poll(21, "x/a.json x/b.json", part, laterPart, fileAt(21, "x/_SUCCESS", ""), fileAt(22, "x/c.json", ""))}},
		"a log that keeps growing": {successMarkerSource, []step{poll(2, "", part, marker, fileAt(2, "x/log", "1")), poll(200, "", part, marker, fileAt(200, "x/log", "12")),
			poll(302, "x/a.json", part, marker, fileAt(302, "x/log", "123"))}},
	})
}

// A finished tree is copied file by file in any order, with or without preserved times and
// temporary names, while polls happen at arbitrary times. It gets one run, with all its files.
func TestCopiedTreeGetsOneRun(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		names := []string{"e/_SUCCESS", "e/p0.json", "e/p1.json", "e/d/p2.json", "e/d/p3.json", "e/big.bin"}
		rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		preserveTimes, temporary, pollInterval := rng.IntN(2) == 0, rng.IntN(2) == 0, 1+rng.Int64N(15)
		w, second := &watcher{T: t, source: successMarkerSource}, int64(0)
		var done []File
		var runs []string
		tick := func(files ...File) {
			if second++; second%pollInterval == 0 {
				if got := w.poll(second, append(slices.Clone(done), files...)...); got != "" {
					runs = append(runs, got)
				}
			}
		}
		for _, name := range names {
			size, partial := rng.IntN(25), name
			if name == "e/_SUCCESS" {
				size = 0
			}
			if slash := strings.LastIndexByte(name, '/'); temporary {
				partial = name[:slash+1] + "." + name[slash+1:] + ".Ab3dEf"
			}
			for n := range size {
				tick(fileAt(second, partial, strings.Repeat("x", n)))
			}
			f := fileAt(second, name, strings.Repeat("x", size))
			if preserveTimes {
				f = copied(second, fileAt(-1000, name, strings.Repeat("x", size)))
			}
			done = append(done, f)
			tick()
		}
		for range 60 {
			tick()
		}
		if len(runs) != 1 || strings.Count(runs[0], ".json") != 4 {
			t.Fatalf("seed %d: %v, preserved times %t, temporary names %t, every %d s: runs for %q", seed, names, preserveTimes, temporary, pollInterval, runs)
		}
	}
}
