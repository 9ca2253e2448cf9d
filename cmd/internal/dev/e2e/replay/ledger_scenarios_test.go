//go:build e2e

package replay

import "strings"

// changeScenario adds a statement to a generated strict program, for a change that happens to its runs.
// Each "<old|new>" in the source is an edit between two attempts.
type changeScenario struct {
	name  string
	write func(scope)
	// mayStop means that the edit can repeat the effect "c", so the run may stop once that has begun.
	mayStop bool
	// accept is a pattern for the command that accepts a harmless edit, or "". Such an edit may stop the
	// run once it has had the effect acceptAfter.
	accept, acceptAfter string
	// fits reports whether the statement can be at a position. nil allows any.
	fits func(scope) bool
}

const (
	noRestartScenario = "restart=False"
	limitScenario     = "limit"
	deadlineScenario  = "deadline"
)

// scenarios returns all scenarios. Their number is coprime to that of the constructs, so that
// consecutive seeds cover all pairs.
func scenarios() []changeScenario {
	const pay = "@task\ndef pay(ledger, name, amount=0):\n    return perform(ledger, name)"
	edit := func(definition, call string) func(scope) {
		return func(s scope) { s.editedCall(definition, call) }
	}
	return []changeScenario{
		{name: "classes and a comment", write: scope.changedClasses},
		{name: "task body", write: edit(strings.Replace(pay, "name)", "name<|, amount>)", 1), `pay(ledger, "c")`)},
		{name: "keyword", write: edit(pay, `pay(ledger, "c", <|amount=>1)`)},
		{name: "add", accept: acceptCommand, acceptAfter: "c",
			write: func(s scope) { s.optionalCall("<pass|%s>"); s.editedCall(pay, `pay(ledger, "c")`) }},
		{name: "remove", accept: acceptAllCommand, acceptAfter: "c.optional",
			write: func(s scope) { s.optionalCall("<%s|pass>"); s.editedCall(pay, `pay(ledger, "c")`) }},
		{name: "reorder", accept: acceptCommand, acceptAfter: "c.pay", write: func(s scope) { s.reorderedCalls(pay) }},
		{name: "argument", mayStop: true, write: edit(pay, `pay(ledger, "c", <1|2>)`)},
		{name: "default", mayStop: true, write: edit(strings.Replace(pay, "=0", "=<1|2>", 1), `pay(ledger, "c")`)},
		{name: "rename", mayStop: true, write: edit(strings.Replace(pay, "pay", "<pay|settle>", 1), `<pay|settle>(ledger, "c")`)},
		{name: "move", mayStop: true, write: edit("<@task\ndef audit(ledger, name):\n    return perform(ledger, name)|>", `audit(ledger, "c")`)},
		{name: "extract", mayStop: true, write: edit(pay+"<|\n\n\n@task\ndef order(ledger, name):\n    return pay(ledger, name)>", `<pay|order>(ledger, "c")`)},
		{name: "inline", mayStop: true, write: edit(pay+"\n\n\n@task\ndef order(ledger, name):\n    return pay(ledger, name)", `<order|pay>(ledger, "c")`)},
		{name: noRestartScenario, write: scope.callWithoutRestart, fits: func(s scope) bool { return s.has(onlyOnce) && !s.busy && !s.nested }},
		{name: limitScenario, write: scope.contendForLimit, fits: func(scope) bool { return false }},
		{name: deadlineScenario, write: scope.waitUntilDeadline, fits: func(s scope) bool { return s.has(onlyOnce|sequential) && !s.busy && !s.nested && s.depth <= 1 }},
	}
}

// generateWithScenario returns a strict program that contains the seed's scenario.
func generateWithScenario(seed int) *generatedProgram {
	return generateProgram(seed, true, &scenarios()[seed%len(scenarios())])
}

// maybeScenario writes the program's scenario, if it is still missing and fits here.
func (s scope) maybeScenario() {
	if c := s.scenario; c != nil && (c.fits == nil || c.fits(s)) && s.chance(2) {
		s.writeScenario()
	}
}

func (s scope) writeScenario() {
	if s.scenario != nil && !s.hasScenario {
		s.hasScenario, s.id = true, "c"
		s.emit("# scenario: %s", s.scenario.name)
		s.scenario.write(s)
	}
}

// topLevel writes definitions at the top level of the module.
func (s scope) topLevel(source string) {
	out := &strings.Builder{}
	out.WriteString(source + "\n")
	s.functions = append(s.functions, out)
}

// awaited converts a plain call to one that fits the current function.
func (s scope) awaited(call string) string {
	if s.async {
		return s.result(strings.Replace(call, "(", ".submit(", 1))
	}
	return call
}

// editedCall writes a call whose effect is "c" in both versions.
func (s scope) editedCall(definition, call string) {
	s.topLevel(definition)
	s.expect("c", 1, 1)
	s.addSite("c", site{call: true})
	s.emit(`assert %s == "c"`, s.awaited(call))
	s.point()
	s.effect("c.after")
}

// optionalCall writes a call that only one version makes.
func (s scope) optionalCall(format string) {
	s.emit(format, s.awaited(`audit(ledger, "c.optional")`))
	s.expect("c.optional", 0, 1)
	s.point()
}

func (s scope) reorderedCalls(definition string) {
	s.topLevel(definition)
	for _, order := range [][2]string{{"pay", "audit"}, {"audit", "pay"}} {
		s.expect("c."+order[0], 1, 1)
		s.emit("<%s|%s>", s.awaited(order[0]+`(ledger, "c.`+order[0]+`")`), s.awaited(order[1]+`(ledger, "c.`+order[1]+`")`))
		s.point()
	}
	s.effect("c.after")
}

// callWithoutRestart calls a task that has its effect before its fault site.
func (s scope) callWithoutRestart() {
	s.expect("c", 1, 1)
	s.addSite("c", site{call: true})
	memo := s.oneOf("", ".with_memo(True)", ".with_memo(False)")
	s.emit(`assert %s == "c"`, s.call("transfer.with_timeout(transfer_timeout(ledger))"+memo, `"c"`))
	s.point()
}

// contendForLimit ends the main workflow. Its rival needs the same limit, so it must start later.
func (s scope) contendForLimit() {
	s.topLevel("@workflow(" + accountLimit + ")\ndef rival(ledger):\n    return bool(find(ledger, \"finished\"))")
	s.emit(`note(ledger, "finished", "main")`)
}

const accountLimit = `concurrency={"account:{ledger}": 1}`

// waitUntilDeadline waits for an event that the test sends only after the deadline.
func (s scope) waitUntilDeadline() {
	s.emit(`note(ledger, "waiting", event_key(ledger, "c"))`)
	if s.async && s.chance(2) {
		s.open("try:").emit("await asyncio.wait_for(%s, %d)\nassert False, \"the late event has won\"", nextEvent("None"), deadlineSeconds)
		s.open("except asyncio.TimeoutError:").emit("pass")
	} else {
		s.emit(`assert %s.poll(%d) is None, "the late event has won"`, nextEvent("None"), deadlineSeconds)
	}
	s.effect("c")
}

const deadlineSeconds = 4
