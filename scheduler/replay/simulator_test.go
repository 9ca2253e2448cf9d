package replay_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// TestStrictSimulator runs a random program as a strict run, with crashes, failures and one edit. See
// "Tests" in DESIGN.md.
func TestStrictSimulator(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	count := uint64(200)
	if os.Getenv("COFLUX_SLOW") != "" {
		count = 5000
	}
	first, last := faulttest.Seeds(t, "COFLUX_STRICT_SEEDS", count)
	for seed := first; seed <= last; seed++ {
		passed := t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { simulate(t, seed) })
		if !passed {
			t.Errorf("replay: COFLUX_STRICT_SEEDS=%d-%[1]d go test ./scheduler/replay -run StrictSimulator", seed)
		}
	}
}

func simulate(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	kind := pick(random, edits)
	original := generate(random)
	w := newWorld(t, random, original, true)
	w.inline = seed%3 == 0
	w.runWithFaults()
	if len(w.stops) > 0 {
		t.Fatal("unchanged code has stopped")
	}
	edited := kind.applyTo(original, random)
	w.restart(edited, kind.hidden)
	w.runWithFaults()
	for range 4 {
		if w.finish() {
			break
		}
		w.rerun(w.chooseRerun())
	}
	succeeded := w.finish()

	// The oracle sees only the program and its effects.
	done := map[string]bool{}
	for _, effect := range w.effects {
		if done[purposeOf(effect)] {
			t.Fatalf("edit %q: %s repeats an effect: %v", kind.name, effect, w.effects)
		}
		done[purposeOf(effect)] = true
	}
	if maps.Equal(original, edited) && (!succeeded || len(w.stops)+len(w.warnings) > 0) {
		t.Fatalf("unchanged code: succeeded = %v, with %d stops and %d warnings", succeeded, len(w.stops), len(w.warnings))
	}
	for _, purpose := range original.purposes("flow") {
		if succeeded && !done[purpose] && slices.Contains(edited.purposes("flow"), purpose) {
			t.Fatalf("edit %q: the run has succeeded without effect %s: %v", kind.name, purpose, w.effects)
		}
	}
	if succeeded {
		return
	}
	stops := len(w.stops)
	w.rerun(runs.RerunStep{AcceptChanges: true})
	if !w.finish() && len(w.stops) == stops {
		// A strict run keeps a failure that a call has followed, even if that was another thread's call after
		// a crash.
		w.rerun(runs.RerunStep{KeepFailures: new(false)})
	}
	if !w.finish() {
		t.Fatalf("edit %q: --accept-changes does not continue the run", kind.name)
	}
}

// In this history, a failure counts as handled because of a crash.
func TestStrictRunWithKeptFailure(t *testing.T) {
	t.Parallel()
	simulate(t, 9098)
}

// purposeOf identifies a statement across edits, by the number in its argument. The rule sees only
// whether two arguments are equal.
func purposeOf(text string) string { return strings.TrimSuffix(parseStatement(text).argument, "x") }

// purposes returns the purposes of the effects that an uninterrupted function always has.
func (p program) purposes(function string) (list []string) {
	for text := range strings.FieldsSeq(strings.ReplaceAll(p[function], "|", " ")) {
		list = append(list, p.purposesOf(parseStatement(text))...)
	}
	return list
}

func (p program) purposesOf(s statement) (list []string) {
	if p[s.name] != "" {
		return p.purposes(s.name)
	}
	for _, item := range s.items() {
		if list = append(list, strings.TrimSuffix(item, "x")); s.mode == "first" {
			break
		}
	}
	return list
}

func (w *world) hasHappened(purpose string) bool {
	return slices.ContainsFunc(w.effects, func(effect string) bool { return purposeOf(effect) == purpose })
}

// runWithFaults takes some steps. Between them, a process may crash or raise an exception.
func (w *world) runWithFaults() {
	for range 1 + w.random.IntN(3) {
		for n := w.random.IntN(40); n > 0 && w.step(); n-- {
		}
		if r := w.result(); r != nil && r.Type != state.ResultValue {
			w.rerun(runs.RerunStep{})
		}
		if len(w.processes) == 0 {
			continue
		}
		switch p := pick(w.random, w.processes); {
		case p.ended, strings.HasSuffix(p.execution.Target, "_once"): // only a user could resolve an unknown outcome
		case w.random.IntN(3) == 0:
			p.fail()
		default:
			p.crash()
		}
	}
}

// restart lets the tasks with effects finish, and crashes the other processes. They resume with the
// given code. If hidden is set, the scheduler does not learn of that change.
func (w *world) restart(code program, hidden bool) {
	w.now += 60_000
	w.commit()
	for _, p := range slices.Clone(w.processes) {
		if p.hasEffect {
			p.report(state.Result{Type: state.ResultValue, Value: &null})
		}
	}
	old := slices.Clone(w.processes)
	if w.code = code; !hidden {
		w.deploy(code)
	}
	for _, p := range old {
		p.crash()
	}
	if w.result() != nil {
		w.rerun(runs.RerunStep{})
	}
}

// chooseRerun acts as a user who knows the purpose of each call: it reuses the result of an equivalent
// call, and accepts a call that the edit has added.
func (w *world) chooseRerun() (r runs.RerunStep) {
	if len(w.stops) == 0 || w.stops[len(w.stops)-1].Call == nil {
		return r
	}
	c := w.stops[len(w.stops)-1]
	purpose, earlier := purposeOf(formatCall(c.Call.Target, c.Call.Arguments)), w.earlierStep(c)
	if purpose == addedPurpose && c.DifferenceID != "" && !c.Earlier.Owed {
		r.Accept = []string{c.DifferenceID}
	} else if isOffered := c.Remedy == replay.ReuseResult || c.Remedy == replay.ResumeEarlier; isOffered && purpose == purposeOf(formatCall(earlier.Target, earlier.Arguments)) {
		v := w.store.View()
		result := query.Outcome(v, v.LatestAttempt(earlier.ID()).ID())
		if result == nil || !result.Type.Failed() || query.ResumesForReuse(v, earlier.ID()) { // it may have failed since
			r.Reuse = []string{earlier.ID().String()}
		}
	}
	return r
}

var effectTasks = []string{"charge", "ship", "mail", "pay_once"}

// generate returns a program in which every statement has a distinct purpose.
func generate(random *rand.Rand) program {
	p, purpose, threads := program{}, 0, random.IntN(2) == 0
	for _, name := range effectTasks {
		p[name] = ""
	}
	var body func(depth int, kind state.TargetType) string
	body = func(depth int, kind state.TargetType) string {
		var fields []string
		for i := range 2 + random.IntN(4-depth) {
			if threads && i > 0 && random.IntN(3) == 0 {
				fields = append(fields, "|")
			}
			purpose++
			name, argument := pick(random, effectTasks), purpose
			switch n := random.IntN(12); {
			case n < 3 && depth < 2:
				name = fmt.Sprint(pick(random, []string{"helper", "helper", "child"}), purpose)
				p[name] = body(depth+1, typeOf(name))
			case n < 5 && kind == state.TypeWorkflow:
				name = pick(random, []string{"ask", "wait"})
			case n == 5, n == 6:
				name = pick(random, []string{"map:", "first:"}) + name
			}
			fields = append(fields, fmt.Sprintf("%s(%d)", name, argument))
		}
		return strings.Join(fields, " ")
	}
	p["flow"] = body(0, state.TypeWorkflow)
	return p
}

const addedPurpose = "0"

// edit is a change to one statement.
type edit struct {
	name string
	// hidden makes it a function that is not deterministic, instead of new code.
	hidden bool
	// replace returns the new text for a statement. It may change other functions.
	replace func(p program, text string) string
}

func keep(_ program, text string) string           { return text }
func changeArgument(_ program, text string) string { return strings.Replace(text, ")", "x)", 1) }

var edits = []edit{
	{name: "none", hidden: true, replace: keep},
	{name: "comment", replace: keep},
	{name: "random argument", hidden: true, replace: changeArgument},
	{name: "early return", hidden: true, replace: func(_ program, text string) string { return "guard() " + text }},
	{name: "argument", replace: changeArgument},
	{name: "insert", replace: func(_ program, text string) string { return "charge(" + addedPurpose + ") " + text }},
	{name: "remove", replace: func(program, string) string { return "" }},
	{name: "new thread", replace: func(_ program, text string) string { return "| " + text }},
	{name: "extract", replace: func(p program, text string) string {
		p["extracted"] = text
		return "extracted(new)"
	}},
	{name: "inline", replace: func(p program, text string) string { return cmp.Or(p[parseStatement(text).name], text) }},
	{name: "move out", replace: func(p program, text string) string {
		name := parseStatement(text).name
		if i := strings.LastIndex(p[name], " "); i > 0 {
			p[name], text = p[name][:i], text+p[name][i:]
		}
		return text
	}},
	{name: "other task", replace: func(p program, text string) string {
		if s := parseStatement(text); slices.Contains(effectTasks, s.name) {
			p["other"] = ""
			return strings.Replace(text, s.name, "other", 1)
		}
		return text
	}},
	{name: "rename", replace: func(p program, text string) string {
		name := parseStatement(text).name
		if !slices.Contains(effectTasks, name) {
			return text
		}
		delete(p, name)
		p["new_"+name] = ""
		for function, body := range p {
			p[function] = strings.ReplaceAll(body, name+"(", "new_"+name+"(")
		}
		return text
	}},
}

// applyTo returns a copy of a program in which a random statement is edited.
func (e edit) applyTo(original program, random *rand.Rand) program {
	p := maps.Clone(original)
	for tries := 0; tries < 20 && maps.Equal(p, original); tries++ { // an edit may not fit a statement
		function := pick(random, slices.DeleteFunc(slices.Sorted(maps.Keys(p)), func(name string) bool { return p[name] == "" }))
		text := pick(random, strings.Fields(strings.ReplaceAll(p[function], "|", " ")))
		replacement := e.replace(p, text)
		p[function] = strings.Replace(p[function], text, replacement, 1)
	}
	return p
}
