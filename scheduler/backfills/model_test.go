package backfills_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// TestOutdatedMatchesModel generates histories of late, failed and restated days, deploys, retention and
// leader failures. One backfill must then give the outputs of a model that computes everything from
// scratch, without running what was current. COFLUX_PIPELINE_SEEDS sets the number of histories.
func TestOutdatedMatchesModel(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	histories := 32
	if os.Getenv("COFLUX_SLOW") != "" {
		histories = 1500
	}
	if n, err := strconv.Atoi(os.Getenv("COFLUX_PIPELINE_SEEDS")); err == nil {
		histories = n
	}
	for seed := range uint64(histories) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			shape := pipelineShape{
				cachesDays: seed&1 != 0, cachesMarts: seed&2 != 0, isDurable: seed&4 != 0, reportsExtracts: seed&8 != 0,
			}
			p := newPipeline(t, shape, seed)
			p.checkBackfill(p.generateHistory())
		})
	}
}

// generateHistory returns the days that have a report.
func (p *pipeline) generateHistory() (reports []int) {
	p.nextDay(false) // a schedule has no missing times until it has read its time
	p.crashRate = 0.005
	p.failureRate = []float64{0, 0.03, 0.1}[p.random.IntN(3)]
	for range 10 + p.random.IntN(15) {
		source := pipelineSources[p.random.IntN(2)]
		day := max(1, p.today-p.random.IntN(3))
		switch action := p.random.IntN(20); {
		case action < 5:
			isLate := p.random.IntN(4) == 0
			p.Logf("day %d, %s is late: %t", p.today+1, source, isLate)
			p.failing[dayKey("extract_"+source, p.today+1)] = isLate
			p.nextDay(false)
			clear(p.failing)
		case action < 6:
			p.Logf("outage on day %d", p.today+1)
			p.nextDay(true)
		case action < 12:
			data := []string{"A", "B", "C"}[p.random.IntN(3)]
			p.Logf("restate %s of day %d as %s", source, day, data)
			p.restate(source, day, data)
		case action < 15 && day >= 3:
			p.Logf("report of day %d", day)
			p.submit("report", day, nil, true)
			reports = append(reports, day)
		case action < 15:
			p.Logf("submit %s of day %d", source, day)
			p.submit(source, day, nil, false)
		case action < 17:
			task := []string{"load_orders", "load_costs", "build", "publish"}[p.random.IntN(4)]
			p.Logf("deploy or roll back %s", task)
			p.deploy(task, 1-p.versions[task])
		case action < 19:
			workflow := pipelineWorkflows[p.random.IntN(len(pipelineWorkflows))]
			p.Logf("backfill %s --outdated", workflow)
			p.backfillOutdated(workflow)
		default:
			p.Logf("retention")
			p.deleteRuns()
		}
	}
	p.failureRate = 0
	return reports
}

// modelOutputs computes the warehouse from scratch. inputs is as in pipeline.succeeded.
func (p *pipeline) modelOutputs(reports []int) (warehouse, inputs map[string]string) {
	warehouse = map[string]string{}
	inputs = map[string]string{}
	totals := map[int]string{}
	for day := 1; day <= p.today; day++ {
		loaded := ""
		for _, source := range pipelineSources {
			key := dayKey(source, day)
			warehouse[key] = p.sources[key] + strconv.Itoa(p.versions["load_"+source])
			inputs[key] = p.codeOf(source) + warehouse[key]
			inputs[dayKey("nightly_"+source, day)] = p.codeOf(source)
			loaded += warehouse[key]
			totals[day] += p.sources[key]
		}
		if !p.shape.reportsExtracts {
			totals[day] = loaded
		}
		warehouse[dayKey("marts", day)] = loaded + strconv.Itoa(p.versions["build"])
		inputs[dayKey("marts", day)] = p.codeOf("marts") + loaded
	}
	for _, day := range reports {
		total := totals[day-2] + totals[day-1] + totals[day]
		warehouse[dayKey("report", day)] = total + strconv.Itoa(p.versions["publish"])
		inputs[dayKey("report", day)] = p.codeOf("report") + total
	}
	return warehouse, inputs
}

func (p *pipeline) checkBackfill(reports []int) {
	warehouse, inputs := p.modelOutputs(reports)
	before := maps.Clone(p.succeeded)
	for day := 1; day <= p.today; day++ {
		if p.hasFailedSource(day) { // marts may have read what that run has left
			before[dayKey("marts", day)] = ""
		}
	}
	for _, workflow := range pipelineWorkflows {
		p.Logf("before, %s: %s", workflow, p.statuses(workflow))
	}
	clear(p.executed)
	p.backfillOutdated("marts")
	executed := maps.Clone(p.executed)
	p.backfillOutdated("report") // which is neither upstream nor downstream of marts
	if diff := cmp.Diff(warehouse, p.warehouse); diff != "" {
		p.Errorf("the warehouse differs from the model:\n%s", diff)
	}
	for _, key := range slices.Sorted(maps.Keys(inputs)) {
		workflow, day, _ := strings.Cut(key, " ")
		// A call runs a workflow whose result is not in the cache, whatever its status is.
		calls := 0
		if slices.Contains(pipelineSources, workflow) && (!p.shape.cachesDays || p.hasLostCache) {
			calls = executed["nightly_"+key] + 2*executed["total "+day]
		}
		if executed[key] > max(1, calls) {
			p.Errorf("%s has run %d times", key, executed[key])
		}
		if executed[key] > calls && before[key] == inputs[key] {
			p.Errorf("%s has run, although it was current", key)
		}
	}
	for _, workflow := range pipelineWorkflows {
		p.wantStatuses(workflow, "")
	}
}
