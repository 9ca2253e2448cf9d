//go:build e2e

package replay

import (
	"context"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

//go:embed testdata/ledger/services.py
var servicesModule string

// operatorActions are the ways to continue a failed run on unchanged code.
var operatorActions = []string{"rerun", "retry a backfill", "repair the failed call", "rerun the lookup", "repair the lookup", "repair an argument"}

// TestLedgerUnderEdits lets random programs fail once, and then edits their trees or acts as an operator. No
// effect may repeat and no decision may be reversed. A run may stop only if the oracle allows it, and
// must then finish with the first command that its error suggests.
func TestLedgerUnderEdits(t *testing.T) {
	t.Parallel()
	var counts ruleCounts
	for seeds := range slices.Chunk(ledgerSeeds(t, 200), 20) {
		t.Run(fmt.Sprint(seeds[0], "-", seeds[len(seeds)-1]), func(t *testing.T) { testEditedPrograms(t, seeds, &counts) })
	}
	t.Logf("%d combinations: %d stopped, %d false alarms, %d with wrong effects",
		counts.combinations, counts.stopped, counts.falseAlarms, counts.wrong)
}

type ruleCounts struct {
	sync.Mutex
	combinations, stopped, falseAlarms, wrong int
}

// ruleTrial is a program with a failing call, and what happens to it afterward.
type ruleTrial struct {
	m                *e2e.Mesh
	original, edited *tree
	// action is one of operatorActions, or else the name of an edit.
	action  string
	changed []*statement
	oracle  func(past) verdict
	failing *statement
	ledger  ledger
	run     string
	past    past
}

func newRuleTrial(m *e2e.Mesh, seed int) *ruleTrial {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	r := &ruleTrial{m: m, original: newTree(seed, random), ledger: ledger(filepath.Join(m.Dir, "ledger-"+strconv.Itoa(seed)))}
	calls := slices.DeleteFunc(r.original.root.places(), func(p place) bool { return p.statement().kind != callStatement })
	r.failing = calls[max(random.IntN(len(calls)), random.IntN(len(calls)))].statement() // late, so that there is a past
	if random.IntN(4) > 0 {
		r.edited, r.action, r.changed, r.oracle = editTree(r.original, random)
		return r
	}
	choice := random.IntN(len(operatorActions))
	r.edited, r.action, r.oracle = r.original, operatorActions[choice], func(p past) verdict {
		changesData := choice >= slices.Index(operatorActions, "rerun the lookup")
		return stopIf(changesData && slices.ContainsFunc(r.original.root.body, func(s *statement) bool {
			return p.touches(s) && slices.ContainsFunc(s.all(), func(s *statement) bool {
				return s.usesData && (p.counts(s) || !slices.Contains(r.original.root.body, s))
			})
		}))
	}
	return r
}

func testEditedPrograms(t *testing.T, seeds []int, counts *ruleCounts) {
	m := e2e.NewMesh(t)
	n := m.Add("--path", t.TempDir(), "--concurrency", "200")
	m.Ready()
	faulttest.NoRetry(t)
	m.Write("world.py", worldModule)
	m.Write("services.py", servicesModule)
	var trials []*ruleTrial
	modules := "'services'"
	for _, seed := range seeds {
		r := newRuleTrial(m, seed)
		trials, modules = append(trials, r), modules+", '"+r.original.module()+"'"
		m.Write(r.original.module()+".py", r.original.source())
	}
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'trees'\nmodules = ["+modules+"]\n")
	n.ExpectCLI("", "deploy", m.Code)
	ctx, cancel := context.WithCancel(t.Context())
	var answering sync.WaitGroup
	answering.Go(func() { answerPrompts(ctx, n.Client, m.Workspace) })
	defer answering.Wait()
	defer cancel()
	each := func(do func(*ruleTrial) error) {
		var wg sync.WaitGroup
		slots := make(chan struct{}, 4)
		for _, r := range trials {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				if err := do(r); err != nil {
					t.Error(r.report(err))
				}
			})
		}
		wg.Wait()
	}
	each(func(r *ruleTrial) error {
		if err := r.fail(t); err != nil || r.edited != r.original {
			return err
		}
		return r.finish(t, counts)
	})
	trials = slices.DeleteFunc(trials, func(r *ruleTrial) bool { return r.edited == r.original || r.past.failed == "" })
	for _, r := range trials {
		m.Write(r.edited.module()+".py", r.edited.source()+"# fixed\n")
	}
	n.ExpectCLI("", "deploy", m.Code)
	each(func(r *ruleTrial) error { return r.finish(t, counts) })
}

func (r *ruleTrial) report(err error) string {
	edited := ""
	if r.edited != r.original {
		edited = "\nedited:\n" + r.edited.source()
	}
	return fmt.Sprintf(
		"seed %d, %s, run %s: %v\n\nprogram:\n%s%s\nledger:\n%s\nreplay: COFLUX_LEDGER_SEEDS=%[1]d go test -tags e2e ./cmd/internal/dev/e2e/replay -run TestLedgerUnderEdits",
		r.original.seed, r.action, r.run, err, r.original.source(), edited, r.ledger.text())
}

// coflux runs a command. Its exit status does not matter if it waits for a run.
func (r *ruleTrial) coflux(t *testing.T, args ...string) error {
	o := e2e.RunBinary(t, r.m.Code, []string{"COFLUX_HOST=" + r.m.Nodes[0].Host()}, e2e.WaitTimeout, "coflux", args...)
	if o.Status != 0 && slices.Contains(args, "--no-wait") {
		return fmt.Errorf("coflux %s: %s", strings.Join(args, " "), o)
	}
	return nil
}

func (r *ruleTrial) backfill(t *testing.T) error {
	return r.coflux(t, "backfill", r.original.module()+"/main", string(r.ledger), "--each", "data=a", "--name", r.original.module())
}

func (r *ruleTrial) result(t *testing.T) (*client.Result, error) {
	return e2e.AwaitResult(t.Context(), r.m.Nodes[0], r.m.Workspace, r.run, e2e.WaitTimeout)
}

// fail runs the program up to its failure.
func (r *ruleTrial) fail(t *testing.T) error {
	ctx, c := t.Context(), r.m.Nodes[0].Client
	if err := r.ledger.record("fault", "fail", r.failing.name); err != nil {
		return err
	}
	for _, s := range r.original.root.all() {
		if s.kind == eventStatement {
			if err := r.coflux(t, "events", "send", string(r.ledger[max(0, len(r.ledger)-150):])+" "+s.name+" 0", "true"); err != nil {
				return err
			}
		}
	}
	if r.action == "retry a backfill" {
		err := r.backfill(t)
		runs, listErr := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: r.m.Workspace, Name: r.original.module()})
		if err != nil || listErr != nil {
			return fmt.Errorf("%w, %w", err, listErr)
		}
		r.run = runs.Value.Entries[0].RunID
	} else {
		submitted, err := c.Submit(ctx, client.SubmitRequest{WorkspaceID: r.m.Workspace, Module: r.original.module(), Target: "main", Arguments: e2e.Arguments(r.ledger, "a")})
		if err != nil {
			return err
		}
		r.run = submitted.RunID
	}
	if result, err := r.result(t); err != nil {
		return err
	} else if result.OK() || isStop(result.Raw) {
		return fmt.Errorf("the first attempt has ended with %s", result.Raw)
	}
	r.past = past{map[string]bool{}, r.failing.name}
	for _, line := range slices.Concat(r.ledger.find("visit"), r.ledger.find("effect")) {
		r.past.visited[line[0]] = true
	}
	return r.ledger.record("interrupted", r.failing.name)
}

// act continues the failed run.
func (r *ruleTrial) act(t *testing.T) error {
	switch r.action {
	case "retry a backfill":
		return r.backfill(t)
	case "repair the failed call":
		return r.provideResult(t)
	case "repair the lookup":
		return r.coflux(t, "runs", "repair", r.run+":lookup", "--value", `"corrected"`, "--yes", "--no-wait")
	case "repair an argument":
		return r.coflux(t, "runs", "repair", r.run+":1", "--arg", "data=b", "--yes", "--no-wait")
	case "rerun the lookup":
		if err := r.coflux(t, "runs", "rerun", r.run+":lookup", "--yes"); err != nil {
			return err
		}
	}
	return r.coflux(t, "runs", "rerun", r.run, "--no-wait", "--yes")
}

// provideResult repairs the failing call, after it has had its effect.
func (r *ruleTrial) provideResult(t *testing.T) error {
	if r.ledger.count("effect")[r.failing.name] == 0 {
		if err := r.ledger.record("effect", r.failing.name, "manually"); err != nil {
			return err
		}
	}
	return r.coflux(t, "runs", "repair", r.run, "--value", "null", "--yes", "--no-wait")
}

var safeAdvice = regexp.MustCompile(`'coflux (runs rerun --(?:same-version|reuse) [^']+)'`)

// finish continues the run until it has ended, and checks it.
func (r *ruleTrial) finish(t *testing.T, counts *ruleCounts) error {
	err := r.act(t)
	var result *client.Result
	stop, usesOldCode := "", false
	for decisions := 0; err == nil; decisions++ {
		if result, err = r.result(t); err != nil || result.OK() || result.Error == nil || decisions == maxDecisions {
			break
		}
		if stop == "" && isStop(result.Raw) {
			stop = result.Error.Message
		}
		if advice := safeAdvice.FindStringSubmatch(result.Error.Message); advice != nil {
			usesOldCode = usesOldCode || strings.Contains(advice[1], "--same-version")
			err = r.coflux(t, append(strings.Fields(advice[1]), "--no-wait")...)
		} else if strings.HasSuffix(result.Error.Type, "EffectUnknown") && !usesOldCode {
			err = r.provideResult(t)
		} else {
			break // only a person can decide
		}
	}
	if err != nil {
		return err
	}
	return r.check(result, stop, counts)
}

// check applies the oracle. stop is the first error with which the run has stopped, or "".
func (r *ruleTrial) check(result *client.Result, stop string, counts *ruleCounts) error {
	counts.Lock()
	defer counts.Unlock()
	counts.combinations++
	if problems := r.wrongEffects(result.OK()); len(problems) > 0 {
		counts.wrong++
		return fmt.Errorf("%s", strings.Join(problems, "; "))
	}
	if stop == "" && !result.OK() {
		return fmt.Errorf("the run has ended with %s", result.Raw)
	} else if stop == "" {
		return nil
	}
	counts.stopped++
	if r.oracle(r.past) == mustContinue {
		counts.falseAlarms++
		return fmt.Errorf("false alarm: %s", stop)
	}
	if r.edited != r.original && !result.OK() && r.failing.service != "single" {
		return fmt.Errorf("the old code has ended with %s", result.Raw)
	}
	return nil
}

// wrongEffects describes the effects that have repeated, contradict a decision, or are missing.
func (r *ruleTrial) wrongEffects(completed bool) (problems []string) {
	effects := r.ledger.count("effect")
	for _, s := range r.original.root.all() {
		if effects[s.name] > 1 {
			problems = append(problems, fmt.Sprintf("%s has occurred %d times", s.name, effects[s.name]))
		}
		switch decided := r.past.visited[s.name]; {
		case decided && s.kind == declineStatement && effects[s.name] > 0:
			problems = append(problems, s.name+" has succeeded after its failure was handled")
		case decided && (s.kind == questionStatement || s.kind == eventStatement) && effects[s.body[0].name] > 0:
			problems = append(problems, s.body[0].name+" contradicts the outcome of "+s.name)
		}
	}
	for _, at := range r.original.root.places() {
		s := at.statement()
		if completed && s.kind == callStatement && effects[s.name] == 0 && !slices.ContainsFunc(r.changed, func(c *statement) bool { return c.name == s.name }) {
			problems = append(problems, s.name+" is missing")
		}
	}
	return problems
}
