// Package costs aggregates the resource usage of runs by workflow, task, user, label or node.
package costs

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

const (
	// periods is the number of equal intervals into which charts divide the time range.
	periods = 30
	// minTrendRuns is the minimum number of runs for which a trend is computed.
	minTrendRuns = 6
)

// grouping returns the names of the rows that a run's Cost counts toward.
type grouping func(*archive.Run, archive.Cost) []string

var groupings = map[string]grouping{
	"workflow": func(r *archive.Run, _ archive.Cost) []string { return []string{r.Module + "/" + r.Target} },
	"task":     func(_ *archive.Run, c archive.Cost) []string { return []string{c.Task} },
	"run":      func(r *archive.Run, _ archive.Cost) []string { return []string{r.Run} },
	"node":     func(_ *archive.Run, c archive.Cost) []string { return []string{c.Node} },
	"person":   func(r *archive.Run, _ archive.Cost) []string { return []string{r.Owner} },
	"label":    byLabel(""),
}

// byLabel returns a grouping with a row for each value of the named label, or of all labels if name
// is empty.
func byLabel(name string) grouping {
	return func(r *archive.Run, _ archive.Cost) (rows []string) {
		for key, value := range r.Labels {
			if name == "" || key == name {
				rows = append(rows, key+"="+value)
			}
		}
		if len(rows) == 0 {
			return []string{""}
		}
		return rows
	}
}

// Sum aggregates the resource usage of runs.
type Sum struct {
	by    string
	names grouping
	rows  map[string]*row
	total row

	slowImports slowImports
}

// row holds the total of a group of runs, and one sample per run for medians.
type row struct {
	sum     archive.Cost
	samples []sample
	latest  *archive.Run // the last run that was added
}

type sample struct{ createdAt, cpu, memory int64 }

// NewSum returns an empty Sum. by is workflow, task, run, person, label, label:NAME or node.
func NewSum(by string) (*Sum, error) {
	names := groupings[by]
	if label, ok := strings.CutPrefix(by, "label:"); ok && label != "" {
		names = byLabel(label)
	}
	if names == nil {
		return nil, fmt.Errorf("cannot group costs by %q: use workflow, task, run, person, node, label, or label:NAME for a single label", by)
	}
	return &Sum{by: by, names: names, rows: map[string]*row{}, slowImports: slowImports{}}, nil
}

// Add adds a run to the sum.
func (s *Sum) Add(run *archive.Run) {
	for _, c := range run.Costs {
		s.total.add(run, c)
		s.slowImports.add(run, c)
		for _, name := range s.names(run, c) {
			if s.rows[name] == nil {
				s.rows[name] = &row{}
			}
			s.rows[name].add(run, c)
		}
	}
}

func (r *row) add(run *archive.Run, c archive.Cost) {
	r.sum.Add(c)
	if r.latest != run {
		r.latest, r.samples = run, append(r.samples, sample{createdAt: run.CreatedAt})
	}
	last := &r.samples[len(r.samples)-1]
	last.cpu, last.memory = last.cpu+c.CPU, max(last.memory, c.Memory)
}

// Document returns at most maxRows rows, ordered by descending CPU time. The charts cover the time
// range from since to until.
func (s *Sum) Document(since, until int64, maxRows int) apitype.Costs {
	names := slices.SortedFunc(maps.Keys(s.rows), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.rows[b].sum.CPU, s.rows[a].sum.CPU), strings.Compare(a, b))
	})
	doc := apitype.Costs{By: s.by, Since: since, Until: until, Rows: []apitype.Cost{}, More: max(0, len(names)-maxRows), Total: s.total.document("", since, until)}
	doc.Advice = s.slowImports.advice()
	for _, name := range names[:len(names)-doc.More] {
		doc.Rows = append(doc.Rows, s.rows[name].document(name, since, until))
	}
	return doc
}

func (r *row) document(name string, since, until int64) apitype.Cost {
	slices.SortFunc(r.samples, func(a, b sample) int { return cmp.Compare(a.createdAt, b.createdAt) })
	doc := apitype.Cost{Name: name, Runs: len(r.samples), Attempts: int(r.sum.Attempts), OutOfMemory: int(r.sum.OOMKilled), MemoryMiBSeconds: r.sum.MemoryTime,
		CPUMs: r.sum.CPU / 1000, ReadBytes: r.sum.Read, WrittenBytes: r.sum.Written, MemoryHighest: r.sum.Memory, Exact: r.sum.Exact,
		CPUMsOverTime: make([]int64, periods), MemoryOverTime: make([]int64, periods)}
	var cpu, memory []int64
	for _, s := range r.samples {
		if cpu = append(cpu, s.cpu); s.memory > 0 {
			memory = append(memory, s.memory)
		}
		i := min(max(0, s.createdAt-since)*periods/max(1, until-since), periods-1)
		doc.CPUMsOverTime[i] += s.cpu
		doc.MemoryOverTime[i] = max(doc.MemoryOverTime[i], s.memory)
	}
	for i := range doc.CPUMsOverTime {
		doc.CPUMsOverTime[i] /= 1000
	}
	doc.CPUMsMedian, doc.CPUTrend, doc.MemoryMedian, doc.MemoryTrend = median(cpu)/1000, trend(cpu), median(memory), trend(memory)
	return doc
}

func median(values []int64) int64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// trend returns the percentage by which the median of the later half of values exceeds that of the
// earlier half, or nil if there are too few values.
func trend(values []int64) *int {
	earlier := median(values[:len(values)/2])
	if len(values) < minTrendRuns || earlier == 0 {
		return nil
	}
	return new(int(math.Round(100 * float64(median(values[len(values)/2:])-earlier) / float64(earlier))))
}
