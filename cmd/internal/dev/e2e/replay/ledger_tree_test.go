//go:build e2e

package replay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// statementKind is the kind of a statement in a program tree.
type statementKind int

const (
	callStatement     statementKind = iota // a call with an effect
	groupStatement                         // a call of a task or child workflow that has the body
	questionStatement                      // the body runs if the answer is no, which it is only after the interruption
	eventStatement                         // the body runs if the event, which is sent once, does not arrive
	declineStatement                       // the body runs if its call is declined, which it is only before the interruption
	pollStatement                          // suspends once
)

// statement is a node of a program tree. Its name identifies its effect in the ledger, in every version.
type statement struct {
	kind statementKind
	name string
	// service is the function in services.py that a call uses, and task the task that wraps it.
	service, task string
	// variant distinguishes the arguments of a call, the wording of a question, or the key of an event.
	variant int
	// usesData is set if the call's arguments include a lookup and an argument of the workflow.
	usesData bool
	// passesData is set if it did so in the original program, so that a removal changes no other call.
	passesData bool
	isWorkflow bool
	body       []*statement
}

// tree is a version of a strict program.
type tree struct {
	seed    int
	isAsync bool
	root    *statement
	// tasks has the service of each task, including those that are no longer called.
	tasks map[string]string
}

// treeBuilder generates a tree.
type treeBuilder struct {
	*tree
	rand  *rand.Rand
	count int
}

func newTree(seed int, r *rand.Rand) *tree {
	b := &treeBuilder{tree: &tree{seed: seed, isAsync: r.IntN(4) == 0, tasks: map[string]string{}}, rand: r}
	b.root = &statement{kind: groupStatement, name: "main", isWorkflow: true, body: append(b.block(0), b.call())}
	for _, s := range b.root.all() {
		s.passesData = slices.ContainsFunc(s.all(), func(s *statement) bool { return s.usesData })
	}
	return b.tree
}

func (b *treeBuilder) name(prefix string) string {
	b.count++
	return fmt.Sprint(prefix, b.count)
}

func (b *treeBuilder) callOf(service string) *statement {
	s := &statement{name: b.name("c"), service: service, task: service, usesData: b.rand.IntN(4) == 0}
	if b.rand.IntN(2) == 0 { // a task of its own
		s.task += "_" + s.name
	}
	b.tasks[s.task] = service
	return s
}

func (b *treeBuilder) call() *statement {
	return b.callOf([]string{"plain", "plain", "keyed", "single"}[b.rand.IntN(4)])
}

func (b *treeBuilder) block(depth int) (body []*statement) {
	hasDecline := false // suspend() would make a declined call again
	for range 2 + b.rand.IntN(3-depth) {
		switch choice := b.rand.IntN(12); {
		case choice < 3 && depth < 2:
			body = append(body, &statement{kind: groupStatement, name: b.name("g"), isWorkflow: choice == 0, body: b.block(depth + 1)})
		case choice == 3:
			body = append(body, &statement{kind: questionStatement, name: b.name("q"), body: []*statement{b.call()}})
		case choice == 4:
			body = append(body, &statement{kind: eventStatement, name: b.name("e"), body: []*statement{b.call()}})
		case choice == 5:
			s := b.callOf("declining")
			s.kind, s.body, hasDecline = declineStatement, []*statement{b.call()}, true
			body = append(body, s)
		case choice == 6 && !hasDecline:
			body = append(body, &statement{kind: pollStatement, name: b.name("p")})
		default:
			body = append(body, b.call())
		}
	}
	return body
}

func (s *statement) clone() *statement {
	copied := *s
	copied.body = nil
	for _, child := range s.body {
		copied.body = append(copied.body, child.clone())
	}
	return &copied
}

// all returns s and everything inside it.
func (s *statement) all() []*statement {
	list := []*statement{s}
	for _, child := range s.body {
		list = append(list, child.all()...)
	}
	return list
}

// place is the position of a statement in the body of a function.
type place struct {
	group *statement
	index int
}

func (p place) statement() *statement { return p.group.body[p.index] }

// places returns the statements that always run, in their order.
func (s *statement) places() (list []place) {
	for i, child := range s.body {
		if list = append(list, place{s, i}); child.kind == groupStatement {
			list = append(list, child.places()...)
		}
	}
	return list
}

func (t *tree) module() string { return fmt.Sprint("tree_", t.seed) }

// source returns the program as a Python module.
func (t *tree) source() string {
	var out strings.Builder
	out.WriteString("import coflux\nimport services\nimport world\nfrom coflux import task, workflow\n")
	for _, name := range slices.Sorted(maps.Keys(t.tasks)) {
		option := ""
		if t.tasks[name] == "single" {
			option = "restart=False"
		} else if t.seed%3 == 2 {
			option = "inline=True"
		}
		const format = "\n@task(%s)\ndef %s(*arguments):\n    services.%s(*arguments)\n"
		fmt.Fprintf(&out, format, option, name, t.tasks[name])
	}
	for _, s := range slices.Backward(t.root.all()) {
		if s.kind == groupStatement {
			t.writeFunction(&out, s)
		}
	}
	return out.String()
}

func (t *tree) writeFunction(out *strings.Builder, group *statement) {
	decorator, isAsync := map[bool]string{true: "@workflow(strict=True)", false: "@task"}[group.isWorkflow], t.isAsync && group == t.root
	fmt.Fprintf(out, "\n%s\n%sdef %s(ledger, data):\n", decorator, map[bool]string{true: "async "}[isAsync], group.name)
	if group == t.root {
		out.WriteString("    data += services.lookup(ledger)\n")
	}
	fmt.Fprintf(out, "    world.note(ledger, 'visit', %q)\n", group.name)
	writeBlock(out, group.body, "    ", isAsync)
	out.WriteString("    return 'done'\n")
}

func writeBlock(out *strings.Builder, body []*statement, indent string, isAsync bool) {
	line := func(format string, args ...any) { fmt.Fprintf(out, indent+format+"\n", args...) }
	call := func(function, arguments string) string {
		if isAsync {
			return "await " + function + ".submit(ledger, " + arguments + ")"
		}
		return function + "(ledger, " + arguments + ")"
	}
	for _, s := range body {
		data := map[bool]string{true: "data", false: "''"}[s.passesData || slices.ContainsFunc(s.all(), func(s *statement) bool { return s.usesData })]
		effect := call(s.task, fmt.Sprintf("%q, %d, %s", s.name, s.variant, map[bool]string{true: "data", false: "''"}[s.usesData]))
		switch s.kind {
		case callStatement:
			line("%s", effect)
		case groupStatement:
			line("%s", call(s.name, data))
			continue
		case questionStatement:
			line("if not coflux.Prompt(f'{ledger} %s %d', bool, reuse_answer=False)():", s.name, s.variant)
		case eventStatement:
			line("try:")
			line("    coflux.wait_for_event(world.event_key(ledger, '%s %d'), timeout=0.1)", s.name, s.variant)
			line("    world.note(ledger, 'visit', %q)", s.name)
			line("except TimeoutError:")
		case declineStatement:
			line("try:")
			line("    %s", effect)
			line("except world.Declined:")
		case pollStatement:
			line("if not services.is_ready(ledger, %q):", s.name)
			line("    coflux.suspend(0.01)")
		}
		writeBlock(out, s.body, indent+"    ", isAsync)
	}
}
