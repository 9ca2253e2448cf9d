//go:build e2e

package replay

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generatedProgram is a random durable workflow and the oracle's expectations for it.
type generatedProgram struct {
	seed          int
	strict        bool
	catchesErrors bool // continues after a failed step
	want          block
	sites         map[string]site
	functions     []*strings.Builder
	scenario      *changeScenario // nil in TestLedger
	hasScenario   bool            // whether it has been written

	rand       *rand.Rand
	statements int // number of statements generated so far
}

// site is a place at which a fault can be injected: a point between two statements, or the start of
// the task named "effect".
type site struct {
	visits  int  // maximum number of visits in an uninterrupted run
	call    bool // inside the task named effect
	nested  bool // outside the outermost workflow's process
	batched bool // its process may hold finished items of a map, which may be repeated if the process is lost
	busy    bool // other tasks may be finishing, and may be repeated if their node is lost
}

const (
	maxDepth      = 3
	maxStatements = 7 // a block has at least one, so a program may have a few more
)

// generate returns the program for a seed. Consecutive seeds start with consecutive constructs, so
// the first seeds cover all constructs.
func generate(seed int) *generatedProgram {
	first, round := seed%len(constructs()), seed/len(constructs())
	return generateProgram(seed, (first+round)%2 == 0, nil)
}

func generateProgram(seed int, strict bool, scenario *changeScenario) *generatedProgram {
	s := startProgram(seed, strict, scenario)
	s.mainBody()
	s.emit(`return "main"`)
	return s.generatedProgram
}

// startProgram returns the scope of a new program's workflow.
func startProgram(seed int, strict bool, scenario *changeScenario, options ...string) scope {
	first := seed % len(constructs())
	g := &generatedProgram{seed: seed, strict: strict, scenario: scenario, sites: map[string]site{}, rand: rand.New(rand.NewPCG(uint64(seed), 0))}
	root := scope{generatedProgram: g, want: &g.want, times: 1, visits: 1}
	decorator := strings.Join(append([]string{strings.TrimSuffix(g.mainDecorator(), ")")}, options...), ", ") + ")"
	s := root.function("main", decorator, constructs()[first].requires&inAsync != 0 || g.chance(3))
	s.emit(`note_process(ledger, "attempt", "main")`)
	return s
}

func (s scope) mainBody() {
	s.statement(constructs()[s.seed%len(constructs())])
	s.body(2)
	s.writeScenario()
}

func (g *generatedProgram) module() string { return fmt.Sprintf("program%d", g.seed) }

func (g *generatedProgram) source() string {
	text := `import asyncio

import coflux
from coflux import Checkpoint, Prompt, select, suspend, suspense, task, workflow
from world import *
`
	if g.seed%3 == 2 {
		text += "\neffect = inline_effect\n"
	}
	for _, f := range g.functions {
		text += "\n\n" + f.String()
	}
	return text
}

func (g *generatedProgram) workflowDecorator() string {
	if g.strict {
		return "@workflow(durable=True)"
	}
	return "@workflow(durable=True, strict=False)"
}

func (g *generatedProgram) mainDecorator() string {
	if g.scenario == nil || g.scenario.name != limitScenario {
		return g.workflowDecorator()
	}
	options := ", " + accountLimit
	return strings.TrimSuffix(g.workflowDecorator(), ")") + options + ")"
}

// version returns the source before (1) or after (2) the scenario's edits.
func (g *generatedProgram) version(n int) string {
	return editPattern.ReplaceAllString(g.source(), fmt.Sprintf("${%d}", n))
}

// chance returns true with probability 1/n.
func (g *generatedProgram) chance(n int) bool { return g.rand.IntN(n) == 0 }

func (g *generatedProgram) oneOf(choices ...string) string { return choices[g.rand.IntN(len(choices))] }

// property is a condition that holds at a position in a program.
type property int

const (
	inAsync    property = 1 << iota // in an async function
	onlyOnce                        // a run reaches this point at most once
	sequential                      // reached at most once per function, with no other coroutine
	nestable                        // not at the max depth
)

// scope is the position at which the generator writes. Methods return modified copies for inner
// blocks.
type scope struct {
	*generatedProgram
	out    *strings.Builder
	indent string
	id     string // statement ID; replaces $ in source and names
	want   *block
	times  int // number of times this position is executed per pass through the block that want points to
	visits int // number of times this position is executed in a run
	depth  int

	async, nested, busy, interleaved bool
	isTask, hasSuspense              bool // the function is a task; the position is inside suspense()
}

func (s scope) has(p property) bool {
	satisfied := map[property]bool{
		inAsync: s.async, onlyOnce: s.visits == 1, sequential: !s.interleaved, nestable: s.depth < maxDepth,
	}
	for flag, ok := range satisfied {
		if p&flag != 0 && !ok {
			return false
		}
	}
	return true
}

func (s scope) expand(text string) string { return strings.ReplaceAll(text, "$", s.id) }

// emit writes lines of Python.
func (s scope) emit(format string, args ...any) {
	for line := range strings.SplitSeq(s.expand(fmt.Sprintf(format, args...)), "\n") {
		s.out.WriteString(s.indent + line + "\n")
	}
}

// open writes the header of a compound statement, and returns the scope of its block.
func (s scope) open(format string, args ...any) scope {
	s.emit(format, args...)
	s.indent += "    "
	return s
}

// loop is like open, for a block that runs several times.
func (s scope) loop(iterations int, format string, args ...any) scope {
	s.times, s.visits, s.interleaved = s.times*iterations, s.visits*iterations, true
	return s.open(format, args...)
}

// function starts a function at the top level of the module.
func (s scope) function(name, decorator string, async bool) scope {
	s.nested, s.out, s.indent, s.async, s.interleaved = s.out != nil, &strings.Builder{}, "", async, false
	s.isTask = decorator == "@task"
	s.hasSuspense = false
	s.functions = append(s.functions, s.out)
	if async {
		return s.open("%s\nasync def %s(ledger):", decorator, name)
	}
	return s.open("%s\ndef %s(ledger):", decorator, name)
}

// inTask writes a statement that a durable workflow may not contain. In a workflow, it gets its own task.
func (s scope) inTask(write func(scope)) {
	if s.isTask {
		write(s)
		return
	}
	write(s.function("$_task", "@task", s.chance(3)))
	s.emit("%s", s.call("$_task"))
	s.point()
}

// result returns the expression that waits for a handle.
func (s scope) result(handle string) string {
	if s.async {
		return "await " + handle
	}
	return handle + ".result()"
}

// call returns the expression that calls a task and waits for it.
func (s scope) call(target string, args ...string) string {
	list := "(" + strings.Join(append([]string{"ledger"}, args...), ", ") + ")"
	if s.async {
		return s.result(target + ".submit" + list)
	}
	return target + list
}

// expect registers with the oracle that each pass has the effect between atLeast and atMost times.
func (s scope) expect(name string, atLeast, atMost int) {
	s.want.effects = append(s.want.effects, expectedEffect{s.expand(name), atLeast * s.times, atMost * s.times})
}

func (s scope) addSite(name string, info site) {
	name = s.expand(name)
	info.visits = s.sites[name].visits + s.visits
	info.nested, info.busy = info.call || s.nested, info.busy || s.busy || s.sites[name].busy
	s.sites[name] = info
}

// point writes a fault injection site.
func (s scope) point() {
	name := fmt.Sprintf("p%d", len(s.sites))
	s.addSite(name, site{})
	s.emit(`point(ledger, %q)`, name)
}

// effect writes a call to the task named "effect", followed by a fault injection site.
func (s scope) effect(name string, args ...string) {
	s.expect(name, 1, 1)
	s.addSite(name, site{call: true})
	s.emit(`assert %s == %q`, s.call("effect", append([]string{`"` + name + `"`}, args...)...), name)
	s.point()
}

// decide returns a function that writes the branches of a new decision.
func (s scope) decide() func(header, name string) scope {
	d := decision{s.times, map[string]*block{}}
	s.want.decisions = append(s.want.decisions, d)
	return func(header, name string) scope {
		b := s.open("%s", header)
		b.want, b.times = &block{}, 1
		d.branches[s.expand(name)] = b.want
		b.point()
		b.effect(name)
		b.maybeBody()
		return b
	}
}

func (s scope) statement(c construct) {
	s.maybeScenario()
	s.statements++
	s.id = fmt.Sprintf("s%d", s.statements)
	if !s.has(c.requires) { // the baseline does not support this construct
		c = constructs()[0]
	}
	s.emit("# %s", c.name)
	c.write(s)
}

// body writes up to n random statements, and at least one.
func (s scope) body(n int) {
	s.depth++
	for i := 0; i == 0 || i < n && s.statements < maxStatements; i++ {
		candidates := slices.DeleteFunc(constructs(), func(c construct) bool {
			return !s.has(c.requires) || c.requires&nestable != 0 && s.statements >= maxStatements
		})
		s.statement(candidates[s.rand.IntN(len(candidates))])
	}
}

func (s scope) maybeBody() {
	if s.has(nestable) && s.statements < maxStatements && s.chance(3) {
		s.body(1)
	}
}
