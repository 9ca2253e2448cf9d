package costs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// sampleCosts sums six runs of a report whose memory usage grows, latest first, and one run of
// another workflow.
func sampleCosts(t *testing.T, by string, limit int) apitype.Costs {
	t.Helper()
	sum, err := NewSum(by)
	if err != nil {
		t.Fatal(err)
	}
	for day := int64(6); day > 0; day-- {
		sum.Add(&archive.Run{Module: "m", Target: "report", CreatedAt: day * 100, Owner: "ann", RunPreview: archive.RunPreview{Labels: state.Labels{"team": "sales", "year": "2026"}}, Costs: []archive.Cost{
			{Task: "m/report", Node: "alpha", Attempts: 1, CPU: 1000, Memory: 1},
			{Task: "m/load", Node: "alpha", Attempts: 2, CPU: 4000, Memory: day * 10},
			{Task: "m/load", Node: "beta", Attempts: 1, CPU: 5000, Memory: 5},
		}})
	}
	sum.Add(&archive.Run{Module: "m", Target: "cleanup", CreatedAt: 3000, Costs: []archive.Cost{{Task: "m/cleanup", Node: "beta", Attempts: 1, CPU: 2000}}})
	return sum.Document(0, 3000, limit)
}

func TestRows(t *testing.T) {
	t.Parallel()
	for by, want := range map[string]string{ // name, runs, CPU time
		"workflow":   "m/report 6 60, m/cleanup 1 2",
		"task":       "m/load 6 54, m/report 6 6, m/cleanup 1 2",
		"node":       "beta 7 32, alpha 6 30",
		"person":     "ann 6 60,  1 2",
		"label":      "team=sales 6 60, year=2026 6 60,  1 2",
		"label:year": "year=2026 6 60,  1 2",
	} {
		doc := sampleCosts(t, by, 10)
		var rows []string
		for _, r := range doc.Rows {
			rows = append(rows, fmt.Sprintf("%s %d %d", r.Name, r.Runs, r.CPUMs))
		}
		if got := strings.Join(rows, ", "); got != want || doc.Total.CPUMs != 62 || doc.Total.Runs != 7 {
			t.Errorf("by %s: %s, total %+v", by, got, doc.Total)
		}
	}
	if _, err := NewSum("people"); err == nil || !strings.Contains(err.Error(), "person") {
		t.Errorf("by people: %v", err)
	}
}

func TestOverTime(t *testing.T) {
	t.Parallel()
	doc := sampleCosts(t, "workflow", 1)
	r := doc.Rows[0]
	if r.MemoryMedian != 35 || r.MemoryHighest != 60 || *r.MemoryTrend != 150 || *r.CPUTrend != 0 || r.CPUMsMedian != 10 || r.MemoryOverTime[2] != 20 {
		t.Errorf("%+v", r)
	}
	if len(doc.Rows) != 1 || doc.More != 1 || doc.Total.CPUMsOverTime[periods-1] != 2 {
		t.Errorf("%d rows, %d more, total %+v", len(doc.Rows), doc.More, doc.Total)
	}
}
