package replay_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// program maps the names of functions to their bodies. "flow" and the names that start with "child" are
// workflows, and the others are tasks. A name that ends with "_once" has restart=False, and one that
// ends with "_key" has once=, with the argument as its key.
//
// A body consists of threads, separated by "|". A thread consists of these statements:
//
//	name(x)       calls a function, and waits for its result
//	try:name(x)   does the same, and handles a failure
//	map:name(x)   maps a task over the items ax, bx and cx
//	first:name(x) does the same, but leaves the map after its first result
//	ask(x)        asks a question, and waits for the answer
//	wait(x)       waits for an event, which arrives
//	expire(x)     waits for an event until the timeout
//	key()         reads the idempotency key
//	pass()        does nothing
//	guard()       skips the rest of the thread if the next statement has had an effect
//	fail()        raises an exception
//	refuse()      raises EffectRefused
//	doubt()       raises EffectUnknown
//
// A task with an empty body has an effect.
type program map[string]string

type statement struct{ mode, name, argument string }

// items returns the arguments of the calls that a statement may make.
func (s statement) items() []string {
	if s.mode == "map" || s.mode == "first" {
		return []string{"a" + s.argument, "b" + s.argument, "c" + s.argument}
	}
	return []string{s.argument}
}

func typeOf(name string) state.TargetType {
	if name == "flow" || strings.HasPrefix(name, "child") {
		return state.TypeWorkflow
	}
	return state.TypeTask
}

var statementPattern = regexp.MustCompile(`^(?:(try|map|first):)?(\w+)\((\w*)\)$`)

func parseStatement(text string) statement {
	m := statementPattern.FindStringSubmatch(text)
	return statement{m[1], m[2], m[3]}
}

func parseThreads(body string) (threads []*thread) {
	for text := range strings.SplitSeq(body, "|") {
		t := &thread{}
		for field := range strings.FieldsSeq(text) {
			t.rest = append(t.rest, parseStatement(field))
		}
		threads = append(threads, t)
	}
	return threads
}

// deleted is the body with which a change removes a function.
const deleted = "deleted"

// with returns a copy of the program with some functions replaced.
func (p program) with(changes program) program {
	result := maps.Clone(p)
	maps.Copy(result, changes)
	maps.DeleteFunc(result, func(_, body string) bool { return body == deleted })
	return result
}

// targets returns what a node declares for the program, given the digest of its files.
func (p program) targets(files string) (targets []state.DeclaredTarget) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		targets = append(targets, state.DeclaredTarget{Module: "m", Name: name, Type: typeOf(name), Files: files})
	}
	return targets
}
