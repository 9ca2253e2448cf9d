//go:build e2e

package replay

import (
	"fmt"
)

// construct is a kind of statement in generated programs. Its function writes the Python source and
// registers the expected effects with the oracle.
type construct struct {
	name     string
	requires property
	write    func(scope)
}

// constructs returns all constructs. A variable would cause an initialization cycle.
func constructs() []construct {
	return []construct{
		{"identical calls", 0, scope.identicalCalls},
		{"submit", 0, scope.submitAndWait},
		{"select", 0, scope.selectWinner},
		{"select and cancel", 0, scope.selectAndCancel},
		{"poll", 0, scope.pollOnce},
		{"as_completed", inAsync, scope.asCompleted},
		{"asyncio.wait", inAsync, scope.waitForFirst},
		{"wait_for", inAsync, scope.waitWithTimeout},
		{"coroutines", inAsync | nestable, scope.coroutines},
		{"caught error", 0, scope.caughtError},
		{"caught error with memo", onlyOnce, scope.caughtErrorWithMemo},
		{"caught timeout", 0, scope.caughtTimeout},
		{"caught cancellation", 0, scope.caughtCancellation},
		{"map", 0, scope.mapItems},
		{"map with a failing item", 0, scope.mapWithFailure},
		{"prompt", onlyOnce, scope.sharedPrompt},
		{"prompt without reuse", 0, scope.repeatedPrompt},
		{"checkpointed while", sequential, scope.checkpointedWhile},
		{"checkpointed for", sequential, scope.checkpointedFor},
		{"loop that suspends", nestable, scope.suspendingLoop},
		{"stream", 0, scope.readStream},
		{"suspense", nestable, scope.inSuspense},
		{"now", 0, scope.readClock},
		{"sleep", 0, scope.sleep},
		{"task", nestable, scope.nestedTask},
		{"concurrent tasks", nestable, scope.concurrentTasks},
		{"child workflow", nestable, scope.childWorkflow},
		{"state", onlyOnce, scope.incrementState},
		{"events", 0, scope.exchangeEvents},
		{"event in a race", onlyOnce, scope.raceWithEvent},
		{"event with a timeout", onlyOnce, scope.eventOrTimeout},
	}
}

func (s scope) identicalCalls() {
	s.effect("$")
	s.effect("$")
}

// start submits a racer task, whose effect occurs unless it is cancelled.
func (s scope) start(handle string, fast bool) {
	s.emit(`$_%s = racer.submit(ledger, "$.%[1]s", fast=%s)`, handle, map[bool]string{true: "True", false: "False"}[fast])
}

// finish releases the racers of the statement and waits for them.
func (s scope) finish(handles ...string) {
	s.emit(`note(ledger, "release", "$")`)
	for _, h := range handles {
		s.emit(`assert %s == "$.%s"`, s.result("$_"+h), h)
		s.expect("$."+h, 1, 1)
	}
	s.point()
}

// race submits a slow racer a and a fast racer b. If both have finished, a wins, because it is
// listed first.
func (s scope) race() {
	s.start("a", false)
	s.start("b", true)
	s.busy = true
	s.point()
}

// branch writes a decision between two branches, in which racers may still be running.
func (s scope) branch(condition string) (yes, no scope) {
	s.busy = s.busy || s.visits > 1 // after the first pass, nothing blocks the racers
	branch := s.decide()
	return branch("if "+condition+":", "$.yes"), branch("else:", "$.no")
}

func (s scope) submitAndWait() {
	s.start("a", false)
	s.busy = s.busy || s.visits > 1
	s.effect("$")
	s.finish("a")
}

func (s scope) selectWinner() {
	s.race()
	s.branch("select([$_a, $_b])[0] is $_a")
	s.finish("a", "b")
}

func (s scope) selectAndCancel() {
	s.race()
	a, b := s.branch("select([$_a, $_b], cancel_remaining=True)[0] is $_a")
	a.expect("$.a", 1, 1)
	a.expect("$.b", 0, 1)
	b.expect("$.a", 0, 1)
	b.expect("$.b", 1, 1)
	s.emit(`note(ledger, "release", "$")`)
	s.point()
}

func (s scope) pollOnce() {
	s.start("a", false)
	s.branch("$_a.poll(" + s.oneOf("", "0.02") + ") is None")
	s.finish("a")
}

func (s scope) asCompleted() {
	s.race()
	s.emit("$_order = asyncio.as_completed([$_a, $_b])")
	s.branch(`await next($_order) == "$.a"`)
	s.finish("a", "b")
	s.emit("await next($_order)")
}

func (s scope) waitForFirst() {
	s.race()
	s.emit("$_a, $_b = asyncio.ensure_future($_a), asyncio.ensure_future($_b)")
	s.emit("$_done, _ = await asyncio.wait([$_a, $_b], return_when=asyncio.FIRST_COMPLETED)")
	s.branch("$_a in $_done")
	s.finish("a", "b")
}

func (s scope) waitWithTimeout() {
	s.start("a", false)
	s.open("try:").emit("await asyncio.wait_for($_a, 0.05)")
	s.busy = s.busy || s.visits > 1
	branch := s.decide()
	branch("except asyncio.TimeoutError:", "$.timed_out")
	branch("else:", "$.completed")
	s.finish("a")
}

func (s scope) coroutines() {
	inner := s
	inner.busy, inner.interleaved = true, true
	inner.open("async def $_a():").body(1)
	inner.open("async def $_b():").body(1)
	s.emit("await asyncio.gather($_a(), $_b())")
	s.point()
}

// compensate writes a statement that may raise, and a branch for each outcome.
func (s scope) compensate(statement, exception string) (failed, succeeded scope) {
	s.catchesErrors = true
	s.open("try:").emit("%s", statement)
	branch := s.decide()
	failed, succeeded = branch("except "+exception+":", "$.refund"), branch("else:", "$.ship")
	succeeded.expect("$.charge", 1, 1)
	s.point()
	return failed, succeeded
}

func (s scope) caughtError() {
	s.compensate(s.call("unreliable", `"$.charge"`), "Declined")
	if s.chance(2) { // an identical call after a failure is a new call
		s.open("try:").emit("%s", s.call("unreliable", `"$.again.charge"`))
		s.open("except Declined:").emit("%s", s.call("unreliable", `"$.again.charge"`))
		s.expect("$.again.charge", 1, 1)
		s.point()
	}
}

func (s scope) caughtErrorWithMemo() {
	s.compensate(s.call("unreliable.with_memo(True)", `"$.charge"`), "Declined")
}

func (s scope) caughtTimeout() {
	failed, _ := s.compensate(s.call("hanging", `"$.charge"`), "coflux.ExecutionTimeout")
	failed.expect("$.charge", 0, 1) // on a busy machine, it may time out after its effect
}

func (s scope) caughtCancellation() {
	s.start("charge", false)
	s.emit("%s", s.call("revoke", `"$.revoke"`, "$_charge"))
	s.expect("$.revoke", 1, 1)
	s.emit(`note(ledger, "release", "$")`)
	failed, _ := s.compensate(s.result("$_charge"), "coflux.ExecutionCancelled")
	failed.expect("$.charge", 0, 1)
}

// items returns the size of a map and its chunksize option, which yields one step per item,
// fixed-size batches, or batches whose size depends on timing.
func (s scope) items() (count int, option string) {
	switch n := s.rand.IntN(5); {
	case n == 0 && s.visits == 1:
		return 70, ""
	case n < 3:
		return 5, ", chunksize=2"
	}
	return 3, ""
}

func (s scope) mapItems() {
	count, option := s.items()
	for i := range count {
		name := fmt.Sprintf("$.%d", i)
		s.expect(name, 1, 1)
		if i == 0 || i >= count-2 {
			s.addSite(name, site{call: true, batched: count > 3, busy: true})
		}
	}
	s.emit(`$_items = [f"$.{i}" for i in range(%d)]`, count)
	s.emit(`assert effect.map([ledger] * %d, $_items%s) == $_items`, count, option)
	s.point()
}

func (s scope) mapWithFailure() {
	count, option := s.items()
	for i := range count - 1 {
		s.expect(fmt.Sprintf("$.%d", i), 1, 1)
	}
	// The failing item is the last one, so map has waited for all others when it raises.
	s.emit(`$_items = [f"$.{i}" for i in range(%d)] + ["$.charge"]`, count-1)
	call := fmt.Sprintf("unreliable.map([ledger] * %d, $_items%s", count, option)
	if s.chance(2) {
		s.compensate(call+")", "Declined")
		return
	}
	s.catchesErrors = true
	_, succeeded := s.branch("isinstance(" + call + ", return_exceptions=True)[-1], Declined)")
	succeeded.expect("$.charge", 1, 1)
	s.point()
}

// ask submits the same prompt twice. The test records an effect for each prompt that it answers.
func (s scope) ask(option string, wantPrompts int) {
	s.emit(`$_ask = Prompt(f"{ledger} $.asked", bool%s)`, option)
	s.branch(s.result("$_ask.submit()"))
	s.emit("%s", s.result("$_ask.submit()"))
	s.expect("$.asked", wantPrompts, wantPrompts)
	s.point()
}

func (s scope) sharedPrompt() { s.ask(", reuse_answer=True", 1) }

func (s scope) repeatedPrompt() { s.ask("", 2) }

// checkpointed writes a loop with identical calls before, inside and after it. The before and after
// functions add code to each iteration, before and after it sets the checkpoint.
func (s scope) checkpointed(header, next string, before, after func(scope)) {
	iterations := 2 + s.rand.IntN(2)
	s.emit(`$_done = Checkpoint("$", default=0)`)
	s.effect("$")
	iteration := s.loop(iterations, header, iterations)
	iteration.effect("$")
	before(iteration)
	if s.chance(2) { // an inline effect, outside any subtask
		iteration.emit(`note(ledger, "effect", "$.own")`+"\n$_done.set(%s)\ncoflux.flush()", next)
		iteration.expect("$.own", 1, 1)
	} else {
		iteration.emit("$_done.set(%s)", next)
	}
	after(iteration)
	s.effect("$")
}

func (s scope) checkpointedWhile() {
	s.inTask(func(s scope) {
		s.checkpointed("while $_done.get() < %d:", "$_done.get() + 1", scope.maybeBody, scope.point)
	})
}

func (s scope) checkpointedFor() {
	s.inTask(func(s scope) {
		s.checkpointed("for $_i in range($_done.get(), %d):", "$_i + 1", scope.maybeBody, scope.point)
	})
}

// suspendingLoop uses a separate task that observes nothing, because suspend() discards
// observations.
func (s scope) suspendingLoop() {
	f := s.function("$_task", "@task", s.chance(3))
	f.checkpointed("while $_done.get() < %d:", "$_done.get() + 1", func(scope) {}, func(iteration scope) {
		iteration.point()
		iteration.emit("suspend()")
	})
	s.emit("%s", s.call("$_task"))
	s.point()
}

func (s scope) readStream() {
	timeout := s.oneOf("", "", "None", "30")
	if timeout == "" && !s.hasSuspense {
		s.loopOverStream("")
	} else {
		s.inTask(func(s scope) { s.loopOverStream(timeout) })
	}
}

// loopOverStream writes the loop inside suspense(timeout), unless timeout is "".
func (s scope) loopOverStream(timeout string) {
	reader := s
	reader.busy = true
	s.emit("$_stream = %s", s.call("numbers", `"$.source"`, "3"))
	s.expect("$.source", 1, 1)
	if timeout != "" { // the position becomes a checkpoint
		reader = reader.open("with suspense(%s):", timeout)
	}
	header := "for $_item in $_stream:"
	if s.async {
		header = "async " + header
	}
	iteration := reader.loop(3, "%s", header)
	iteration.effect("$", s.oneOf("$_item", `"equal"`))
	iteration.maybeBody()
	s.point()
}

func (s scope) inSuspense() {
	s.hasSuspense = true
	s.open("with suspense():").body(2)
}

func (s scope) readClock() {
	s.effect("$", "coflux.now()")
	s.effect("$", "coflux.now()")
}

func (s scope) sleep() {
	s.emit("$_before = coflux.now()")
	sleep := "coflux.sleep"
	if s.async {
		sleep = "await coflux.asleep"
	}
	s.emit("%s(0.02)", sleep)
	s.point()
	s.open("with suspense():").emit("%s(0.1)", sleep) // sleeps without holding a process
	s.point()
	s.emit("assert (coflux.now() - $_before).total_seconds() >= 0.11")
	s.effect("$")
}

// define writes a task or workflow with a random body.
func (s scope) define(name, decorator string) {
	f := s.function(name, decorator, s.chance(2))
	f.body(2)
	f.emit("return %q", name)
}

func (s scope) nestedTask() {
	s.define("$_task", "@task")
	s.emit(`assert %s == "$_task"`, s.call("$_task"))
	s.point()
}

func (s scope) childWorkflow() {
	s.define("$_child", s.workflowDecorator())
	s.emit(`assert %s == "$_child"`, s.call("$_child"))
	s.point()
}

func (s scope) concurrentTasks() {
	inner := s
	inner.busy = true
	inner.define("$_a", "@task")
	inner.define("$_b", "@task")
	s.emit("$_both = $_a.submit(ledger), $_b.submit(ledger)")
	inner.point()
	if s.async {
		s.emit(`assert await asyncio.gather(*$_both) == ["$_a", "$_b"]`)
	} else {
		s.emit(`assert [handle.result() for handle in $_both] == ["$_a", "$_b"]`)
	}
	s.point()
}

// incrementState branches on a state, and then changes it in a child workflow, so that a replay
// would take the other branch if it read the state again. The increment must count once.
func (s scope) incrementState() {
	const declaration = `$_state = coflux.State(state_name(ledger, "$"), default=0)`
	child := s.function("$_child", s.workflowDecorator(), false)
	child.emit(declaration + "\n$_state.set($_state.get() + 1)")
	child.point()
	child.effect("$", "$_state.get()")
	child.emit("return $_state.get()")
	s.emit(declaration)
	s.branch("$_state.peek() == 0")
	s.emit("assert %s == 1", s.call("$_child"))
	s.point()
	s.emit("assert $_state.peek() == 1")
}

// nextEvent returns the expression for a handle of the statement's event key.
func nextEvent(timeout string) string {
	return `coflux.next_event(event_key(ledger, "$"), timeout=` + timeout + `)`
}

// expectNoEvent fails the run if a send was repeated, or an event was received without being
// removed.
func (s scope) expectNoEvent() { s.emit(`assert %s.poll(default="none") == "none"`, nextEvent("None")) }

// exchangeEvents sends two events, one of them from a task, and receives them in order.
func (s scope) exchangeEvents() {
	s.emit(`coflux.send_event(event_key(ledger, "$"), "first")`)
	s.point()
	s.emit("%s", s.call("announce", `"$"`))
	s.expect("$", 1, 1)
	for _, value := range []string{"first", "$"} {
		s.point()
		s.emit("assert %s == %q", s.result(nextEvent("0")), value)
	}
	s.point()
	s.expectNoEvent()
}

// raceWithEvent selects between a task and an event. If the task wins, the event goes to a later
// wait.
func (s scope) raceWithEvent() {
	s.start("a", s.chance(2))
	s.emit(`$_sent = announce.submit(ledger, "$.sent")`)
	s.expect("$.sent", 1, 1)
	s.busy = true
	s.point()
	s.emit("$_event = %s", nextEvent("None"))
	s.branch("($_winner := select([$_a, $_event])[0]) is $_a")
	s.emit(`assert %s == "$.sent"`, s.result("($_event if $_winner is $_event else "+nextEvent("None")+")"))
	s.emit("%s", s.result("$_sent"))
	s.finish("a")
	s.expectNoEvent()
}

// eventOrTimeout sends an event after a wait for it has timed out, so that a replay would find it.
func (s scope) eventOrTimeout() {
	wait := s.result(nextEvent("0.05"))
	if s.async && s.chance(2) {
		wait = "await asyncio.wait_for(" + nextEvent("None") + ", 0.05)"
	}
	s.open("try:").emit("%s\nassert False", wait)
	s.open("except (TimeoutError, asyncio.TimeoutError):").emit("%s", s.call("announce", `"$"`))
	s.expect("$", 1, 1)
	s.point()
	s.open("with suspense():").emit(`assert %s == "$"`, s.result(nextEvent("None")))
	s.point()
	s.expectNoEvent()
}
