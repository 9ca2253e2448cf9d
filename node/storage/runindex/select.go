package runindex

import (
	"cmp"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// Runs iterates over the runs of the kinds that match, roughly oldest first. nil matches all.
func (s *Snapshot) Runs(matches func(*Kind) bool) iter.Seq[Run] { return s.walk(matches, false) }

// NewestRuns is like Runs, in reverse.
func (s *Snapshot) NewestRuns(matches func(*Kind) bool) iter.Seq[Run] { return s.walk(matches, true) }

func (s *Snapshot) walk(matches func(*Kind) bool, reverse bool) iter.Seq[Run] {
	position := func(i, n int) int {
		if reverse {
			return n - 1 - i
		}
		return i
	}
	return func(yield func(Run) bool) {
		var matching []bool
		for i := range s.segments {
			segment := s.segments[position(i, len(s.segments))]
			matching = matching[:0]
			for k := range segment.kinds {
				matching = append(matching, matches == nil || matches(&segment.kinds[k]))
			}
			if !slices.Contains(matching, true) {
				continue
			}
			for j := range segment.records {
				r := &segment.records[position(j, len(segment.records))]
				if matching[r.kind] && !yield(Run{r, &segment.kinds[r.kind], segment}) {
					return
				}
			}
		}
	}
}

// Compare orders the run and a position in a list of runs, oldest first.
func (r Run) Compare(createdAt int64, id string) int {
	if r.CreatedAt != createdAt {
		return cmp.Compare(r.CreatedAt, createdAt)
	}
	return cmp.Compare(r.ID(), id)
}

// Page collects the oldest or newest runs among those that are added.
type Page struct {
	Size   int
	Newest bool
	runs   []Run
}

func (p *Page) compare(a, b Run) int {
	if p.Newest {
		a, b = b, a
	}
	if a.CreatedAt != b.CreatedAt {
		return cmp.Compare(a.CreatedAt, b.CreatedAt)
	}
	return cmp.Compare(a.ID(), b.ID())
}

// Fits reports whether a run would be on the page if it were added now.
func (p *Page) Fits(r Run) bool { return len(p.runs) < p.Size || p.compare(r, p.runs[p.Size-1]) < 0 }

// Add adds a run if it fits.
func (p *Page) Add(r Run) {
	if p.Fits(r) {
		i, _ := slices.BinarySearchFunc(p.runs, r, p.compare)
		p.runs = slices.Insert(p.runs[:min(len(p.runs), p.Size-1)], i, r)
	}
}

// Runs returns the runs in order.
func (p *Page) Runs() []Run { return p.runs }

// Durations returns how many milliseconds up to n of the latest successful runs of a series were busy.
func (s *Snapshot) Durations(series Series, n int) (durations []int64) {
	for r := range s.NewestRuns(func(k *Kind) bool { return k.Series == series && k.Succeeded() }) {
		if durations = append(durations, int64(r.busyMS)); len(durations) == n {
			break
		}
	}
	return durations
}

// CountScheduled counts the runs of a schedule, including those of its backfills and earlier names,
// unless isExcluded reports them.
func (s *Snapshot) CountScheduled(
	schedule *state.Schedule, isExcluded func(createdAt int64, argumentsHash uint64) bool,
) (count int) {
	workflowHash := xxhash.Sum64String(schedule.Plan.Module + "/" + schedule.Plan.Target)
	workflow := Series{Module: schedule.Plan.Module, Target: schedule.Plan.Target}
	for r := range s.Runs(func(k *Kind) bool { return k.Schedule != "" && k.workflow() == workflow }) {
		if isExcluded(r.CreatedAt, r.job^workflowHash) {
			continue
		}
		if at := int64(r.scheduledAt) * 1000; schedule.HadName(r.Schedule, at) || schedule.HadName(r.backfills, at) {
			count++
		}
	}
	return count
}
