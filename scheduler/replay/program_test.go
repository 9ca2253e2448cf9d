package replay_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// program maps the names of functions to their bodies. "flow" is the workflow, and the others are
// tasks. A name that ends with "_once" has restart=False, and one that ends with "_key" has once=,
// with the argument as its key.
//
// A body consists of threads, separated by "|". A thread consists of these statements:
//
//	name(x)     calls a task, and waits for its result
//	try:name(x) does the same, and handles a failure
//	ask(x)      asks a question, and waits for the answer
//	wait(x)     waits for an event, which arrives
//	expire(x)   waits for an event until the timeout
//	key()       reads the idempotency key
//	fail()      raises an exception
//	refuse()    raises EffectRefused
//	doubt()     raises EffectUnknown
//
// A task with an empty body has an effect.
type program map[string]string

type statement struct {
	try            bool
	name, argument string
}

var statementPattern = regexp.MustCompile(`^(try:)?(\w+)\((\w*)\)$`)

func parseStatement(text string) statement {
	m := statementPattern.FindStringSubmatch(text)
	return statement{m[1] != "", m[2], m[3]}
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
		target := state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask, Files: files}
		if name == "flow" {
			target.Type = state.TypeWorkflow
		}
		targets = append(targets, target)
	}
	return targets
}
