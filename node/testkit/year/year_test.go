package year

import (
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
)

// scale is the volume of the simulation. Retention periods have their real lengths.
type scale struct {
	interval    int64 // between working days
	maintenance int64 // between the rounds of the archive and retention
	jobs        int   // the runs of each kind on a working day
}

const (
	// warmUp exceeds the longest retention period. The measured year follows it.
	warmUp, year = 420 * day, 365 * day
	// The means in the first and last window of the year are compared. Something that has grown from
	// the start differs by 50%.
	window, tolerance = 120 * day, 1.15
)

func TestNothingGrowsInAYear(t *testing.T) {
	heavy.Skip(t)
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is small
	s := scale{interval: 7 * day, maintenance: 14 * day, jobs: 3}
	if os.Getenv("COFLUX_SLOW") != "" {
		s = scale{interval: day, maintenance: 7 * day, jobs: 5}
	}
	synctest.Test(t, func(t *testing.T) {
		team := newTeam(newMesh(t, s), s)
		var early, late []sample
		for n := 0; int64(n)*s.interval < warmUp+year && !t.Failed(); n++ {
			var before runtime.MemStats
			runtime.ReadMemStats(&before)
			team.requests, team.largestEntry = 0, 0
			team.workingDay(n)
			age := int64(n) * s.interval
			if age%s.maintenance == 0 {
				team.maintain()
			}
			switch {
			case age < warmUp, age%(14*day) != 0:
			case age < warmUp+window:
				early = append(early, team.takeSample(&before))
			case age >= warmUp+year-window:
				late = append(late, team.takeSample(&before))
			}
		}
		checkFlat(t, mean(early), mean(late))
		team.checkProgress()
	})
}

func mean(samples []sample) sample {
	result := sample{}
	for _, s := range samples {
		for name, value := range s {
			result[name] += value / float64(len(samples))
		}
	}
	return result
}

func checkFlat(t *testing.T, early, late sample) {
	for _, name := range slices.Sorted(maps.Keys(late)) {
		noise := 3.0
		if strings.HasSuffix(name, "bytes") {
			noise = 100
		}
		if late[name] > early[name]*tolerance+noise {
			t.Errorf("%s has grown from %.0f to %.0f", name, early[name], late[name])
		} else if late[name] > 0 && testing.Verbose() {
			t.Logf("%-60s %9.0f %9.0f", name, early[name], late[name])
		}
	}
}

// checkProgress verifies that all kinds of work were done, and that no limit is near.
func (t *team) checkProgress() {
	t.Log("finished:", t.finished)
	for _, name := range append([]string{"notification"}, workflows...) {
		if t.finished[name] == 0 {
			t.Errorf("no %s has finished", name)
		}
	}
	v := t.store.View()
	for e := range v.Unfinished(t.workspace) {
		if e.Queued() || t.now-e.CreatedAt > waitDays*t.interval {
			t.Fatalf("an execution is stuck: %+v", e)
		}
	}
	for _, workspace := range []string{"", t.workspace} {
		for _, q := range quotas.Quotas(v, workspace, quotas.QuotaWarningPercent) {
			t.Errorf("the quota of %s is at %d%%", q.Kind, q.Percent())
		}
	}
}
