package agent

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// This file renders a replay.Conflict as an error or a warning. Its functions may read calls from the
// leader, and are called only from the effects queue.

// explainer writes the errors and warnings about a replay that differs from its history. It changes
// nothing.
type explainer struct {
	*assignment
	history *history
	values  *executionValues
	outbox  *outbox
}

// describeStop explains why a strict execution has stopped, and how to continue.
func (x *explainer) describeStop(c *replay.Conflict) string {
	if text := x.describeOwedChange(c); text != "" {
		return text
	}
	switch c.Kind {
	case replay.ReplacesCall:
		recorded, advice := x.readEarlier(c).Recorded, acceptAllAdvice(x.run)
		if c.Remedy == replay.ReuseResult {
			advice = reuseAdvice(x.stepName(c.Earlier.Step), x.run) + "\n" + advice
		}
		return x.describeDivergence(recorded, callOf(c.Call.SubmitStep)) + " The new call was not started.\n" + explainHold(c) + advice
	case replay.ReplacesOperation:
		if c.Call != nil {
			return x.describeReplacement(c) + " The new call was not started.\n" + acceptAllAdvice(x.run)
		}
		return x.describeReplacement(c) + " The new operation was not started.\n" + acceptAllAdvice(x.run)
	case replay.ReturnsEarly:
		return x.describeOmission(c) + " Its result was not recorded.\n" +
			"To finish the run, remove that condition, and run 'coflux runs rerun " + x.run + "'.\n" +
			"To let it end early, run 'coflux runs rerun --accept-changes " + x.run + "'."
	case replay.RepeatsCall, replay.RepeatsNestedCall:
		return x.describeRepetition(c)
	case replay.RepeatsMovedCall:
		if c.Repeater != "" {
			return fmt.Sprintf("%s was stopped: %s has restart=False, and would repeat step %s, because its caller %s"+
				" has memo=False and runs again.\nThe new call was not started. "+
				"Make it from the workflow, or give it once=, or memo=False if it may repeat.\n%s",
				x.assign.Target, c.Call.Target, c.Step, c.Repeater, acceptAllAdvice(c.Run))
		}
		earlier := x.readEarlier(c)
		return fmt.Sprintf("%s was stopped: after a change, a new call may repeat one that %s made earlier (step %s).\n%sThe new call was not started.\n%s",
			x.assign.Target, cmp.Or(c.Caller, "a caller"), c.Step, x.compareCalls(earlier.Recorded, callOf(c.Call.SubmitStep)),
			x.describeChoices(calls.ChangeOfCode, c, earlier))
	case replay.ContradictsDecision:
		change := x.history.attempt.Change()
		return fmt.Sprintf("%s was stopped: %s, and it may contradict an earlier decision.\n%sThe new one was not started.\n%s",
			x.assign.Target, change, compareWithDecision(c.EarlierOperation, formatNew(c)), x.describeChoices(change, c, &calls.Calls{}))
	case replay.RepeatsMovedDecision:
		return fmt.Sprintf("%s was stopped: the code has changed, and it may contradict an earlier decision: %s.\n%s",
			x.assign.Target, c.Refusal.Message, x.describeChoices(calls.ChangeOfCode, c, &calls.Calls{}))
	}
	panic(fmt.Sprintf("conflict of kind %d has no error message", c.Kind))
}

// describeOwedChange explains a stop at an operation or a return after a change, for which nondeterminism is
// not the likely cause. It returns "" for any other.
func (x *explainer) describeOwedChange(c *replay.Conflict) string {
	change := x.history.attempt.Change()
	isOwed := c.Kind == replay.ReplacesOperation || c.Kind == replay.ReturnsEarly
	if change == calls.NoChange || !isOwed {
		return ""
	}
	before, now, outcome := "", "return", "Its result was not recorded."
	advice := "If a condition such as 'if already_done(): return' has skipped it, remove that condition, and run 'coflux runs rerun " + x.run + "'.\n" +
		"To let it end early, run 'coflux runs rerun --accept-changes " + x.run + "'."
	if c.EarlierOperation != nil {
		before = formatOperation(*c.EarlierOperation)
	} else {
		recorded := x.readEarlier(c).Recorded
		before = preview.Call(recorded.Target, recorded.Arguments)
	}
	if c.Kind == replay.ReplacesOperation {
		now, outcome, advice = formatNew(c), "The new one was not started.", acceptAllAdvice(x.run)
	}
	if change == calls.ChangeOfCode {
		advice = x.oldCodeAdvice(x.run) + "\n" + advice
	}
	return fmt.Sprintf("%s was stopped: %s, and it has not made an earlier call, question or wait again.\n  before: %s\n  now:    %s\n%s\n%s",
		x.assign.Target, change, before, now, outcome, advice)
}

// describeWarning explains a conflict past which the execution has continued. It returns "" if there is
// nothing to show.
func (x *explainer) describeWarning(c *replay.Conflict) string {
	switch c.Kind {
	case replay.ReplacesOperation:
		return x.describeReplacement(c) + x.strictAdvice("fails before such an operation starts")
	case replay.ReusesCall:
		outcome := "A new call was not started, and got the result of step %s instead.\n"
		if c.Earlier.Failed && c.Earlier.KeyRead {
			outcome = "A new call has taken over the idempotency key of step %s.\n"
		} else if c.Earlier.Failed {
			outcome = "A new call was not started, and step %s has resumed instead.\n"
		}
		if earlier := x.readCalls(state.StepID{Number: c.Earlier.Step}); earlier != nil {
			return fmt.Sprintf(outcome, x.stepName(c.Earlier.Step)) + x.compareCalls(earlier.Recorded, callOf(c.Call.SubmitStep))
		}
	case replay.RepeatsWaitingCall:
		return x.describeChange() + "a new call may have repeated one from before suspend(), unless that was part of the wait.\n" +
			strings.TrimSpace(x.compareCalls(x.readEarlier(c).Recorded, callOf(c.Call.SubmitStep)))
	case replay.OmitsCall:
		return x.describeOmittedCall(c)
	case replay.OmitsEffect:
		return x.describeOmittedEffect(c)
	case replay.OmitsDecision:
		return x.describeChange() + "it has not replayed the outcome of " + formatOperation(*c.EarlierOperation) + ", so it may have acted against that decision."
	}
	return ""
}

// describeCalleeStop returns the error of a caller that stops with its callee. It suggests rerunning the
// caller instead, which continues both runs. The callee's stored result has only the text of its
// conflict, and any version may have written it.
func (x *explainer) describeCalleeStop(message string) string {
	return rerunCommand.ReplaceAllString(message, "${1}"+x.run+"'")
}

var rerunCommand = regexp.MustCompile(`('coflux runs rerun (?:--[^']+ )?)R\w+'`)

// describeDivergence explains a difference between two attempts that ran the same code.
func (x *explainer) describeDivergence(recorded, actual calls.Call) string {
	return x.assign.Target + " is not deterministic: on replay, it made a new call in place of an earlier one.\n" + x.compareCalls(recorded, actual) +
		determinismAdvice
}

// describeOmission explains that unchanged code has ended before it has replayed its history.
func (x *explainer) describeOmission(c *replay.Conflict) string {
	noun, before := "operation", ""
	if c.EarlierOperation != nil {
		before = formatOperation(*c.EarlierOperation)
	} else {
		recorded := x.readEarlier(c).Recorded
		noun, before = "call", preview.Call(recorded.Target, recorded.Arguments)
	}
	return fmt.Sprintf("%s is not deterministic: on replay, it ended before it had made an earlier %s again.\n  before: %s\n"+
		"A condition such as 'if already_done(): return' can change between attempts, and then skips the rest of the function. "+
		"In new runs, get the data for such a condition from a task, whose result is replayed.", x.assign.Target, noun, before)
}

// describeOmittedCall returns the warning about a call or an operation that a replay has not made.
func (x *explainer) describeOmittedCall(c *replay.Conflict) string {
	if c.EarlierOperation == nil {
		if earlier := x.readEarlier(c); earlier.Replacement != nil {
			return x.describeDivergence(earlier.Recorded, *earlier.Replacement) + x.strictAdvice("fails before such a call starts")
		}
	}
	if !c.Returned {
		return ""
	}
	return x.describeOmission(c) + x.strictAdvice("fails instead")
}

// strictAdvice says what strict=True would do, unless the run has it.
func (x *explainer) strictAdvice(outcome string) string {
	if x.history.attempt.Strict {
		return ""
	}
	return " A strict run " + outcome + "."
}

// explainHold returns lines about what may have caused a stop at a held call, or "".
func explainHold(c *replay.Conflict) (lines string) {
	if c.Renewed != "" {
		lines = c.Renewed + " has memo=False, so it has run again, and has returned another result. If that is the difference, call it inside the tasks that need it.\n"
	}
	if c.Unshown {
		lines += "Beside other threads, or a map over a generator, --reuse applies only to a call that an error has shown with the same arguments. If they vary, correct that first.\n"
	}
	return lines
}

const determinismAdvice = "Get the time from coflux.now(), and get random numbers and external data from tasks. " +
	"The order of threads is not recorded: use submit(), select() or asyncio instead."

// describeReplacement shows a new operation and what it replaces.
func (x *explainer) describeReplacement(c *replay.Conflict) string {
	before, now, detail := c.Earlier.Target, formatNew(c), ""
	if c.EarlierOperation != nil {
		before = formatOperation(*c.EarlierOperation)
	} else if earlier := x.readCalls(state.StepID{Number: c.Earlier.Step}); earlier != nil {
		before = preview.Call(earlier.Recorded.Target, earlier.Recorded.Arguments)
	}
	if c.Call == nil && before == now {
		detail = "They differ in a part that is not shown, such as an idempotency key or a large value.\n"
	}
	return fmt.Sprintf("%s is not deterministic: on replay, it made a new operation in place of an earlier one.\n  before: %s\n  now:    %s\n%s%s",
		x.assign.Target, before, now, detail, determinismAdvice)
}

// describeRepetition returns the error for a call that may repeat an earlier one.
func (x *explainer) describeRepetition(c *replay.Conflict) string {
	earlier, change := x.readEarlier(c), x.history.attempt.Change()
	if c.Earlier.Owed {
		change = calls.NoChange
	}
	text := x.compareCalls(earlier.Recorded, callOf(c.Call.SubmitStep))
	if c.Kind == replay.RepeatsNestedCall {
		text += "The earlier call is step " + c.Step + ", inside a task or workflow whose result was reused. It may have moved here.\n"
	} else {
		text += explainRepetition(c.Earlier, c.Call.Target)
	}
	if c.Remedy == replay.CancelEarlier {
		text += "Before you accept the new call, run 'coflux runs cancel " + x.stepName(c.Earlier.Step) + "'.\n"
	}
	return fmt.Sprintf("%s was stopped: %s, and a new call may repeat an earlier one.\n%sThe new call was not started.\n%s%s",
		x.assign.Target, change, text, explainHold(c), x.describeChoices(change, c, earlier))
}

// explainRepetition returns a line that says why a new call of target may repeat an earlier call, or ""
// if that is evident.
func explainRepetition(earlier calls.ChangedCall, target string) string {
	switch {
	case earlier.Unrunnable:
		return fmt.Sprintf("The earlier call has not finished, and %s no longer exists. It may have started before it was interrupted.\n", earlier.Target)
	case earlier.Target == target && earlier.Items > 1:
		return fmt.Sprintf("The earlier call is a batch of %d items of a map. If one item differs, all of them run again, and so may later batches.\n", earlier.Items)
	case earlier.Target == target && earlier.Failed && earlier.Handled:
		return "The earlier call has failed, and other calls have already reacted to that.\n"
	case earlier.Target == target && earlier.Failed && len(earlier.Nested) > 0:
		return fmt.Sprintf("The earlier call has failed after it called %s, which the new one would not reuse.\n", strings.Join(earlier.Nested, ", "))
	case earlier.Target == target && earlier.Failed && earlier.KeyRead:
		return "The earlier call has failed after it read its idempotency key, so it may have had its effect. The new call would get another key.\n"
	case earlier.Target == target && earlier.Failed:
		return "The earlier call has failed, but may have had its effect.\n"
	case earlier.Target == target:
		return ""
	case replay.IncludesTarget(earlier, target):
		return fmt.Sprintf("%s has already called %s.\n", earlier.Target, target)
	case !earlier.Exclusive && !earlier.Gone:
		return fmt.Sprintf("%s has not been called again, so any new call before it could be its replacement.\n", earlier.Target)
	case earlier.Gone:
		return fmt.Sprintf("%s no longer exists, so any new call before it could be its replacement.\n", earlier.Target)
	}
	return fmt.Sprintf("%s or one of its calls has restart=False or once=, so any new call before it could be its replacement.\n", earlier.Target)
}

func compareWithDecision(decided *calls.Operation, now string) string {
	outcome := "The earlier question was answered, and has not been asked again. A question with with_key() keeps its answer when it is reworded."
	if decided.Decision.TimedOut {
		outcome = "The earlier wait has timed out, other calls have reacted to that, and it has not been made again."
	} else if decided.Kind == calls.OperationWait {
		outcome = "The earlier wait has received its event, and has not been made again."
	}
	return fmt.Sprintf("  before: %s\n  now:    %s\n%s\n", formatOperation(*decided), now, outcome)
}

func (x *explainer) describeOmittedEffect(c *replay.Conflict) string {
	earlier, msg := x.readEarlier(c), x.describeChange()
	if now := earlier.Replacement; now != nil && !x.history.attempt.Strict && (c.Earlier.Exclusive || replay.IncludesTarget(c.Earlier, now.Target)) {
		msg += "a new call may have repeated an earlier one.\n" + x.compareCalls(earlier.Recorded, *now)
		msg += "A strict run stops before such a call starts."
	} else {
		msg += "it has not made this earlier call again: " + preview.Call(earlier.Recorded.Target, earlier.Recorded.Arguments) + "."
	}
	if c.Others > 0 {
		msg += fmt.Sprintf(" Other earlier calls that it has not made again: %d.", c.Others)
	}
	return msg
}

// describeChange returns the beginning of a warning about the effects of a change.
func (x *explainer) describeChange() string {
	if change := x.history.attempt.Change(); change != calls.ChangeOfCode {
		return x.assign.Target + " has resumed, but " + change + ", and "
	}
	return "The code of " + x.assign.Target + " has changed, and "
}

// describeRemedy returns the choice that the remedy of a conflict adds, if any.
func (x *explainer) describeRemedy(c *replay.Conflict, earlier *calls.Calls) []string {
	switch step := cmp.Or(c.Step, x.stepName(c.Earlier.Step)); {
	case c.Remedy == replay.ReuseResult:
		return []string{reuseAdvice(step, c.Run)}
	case c.Remedy == replay.ReuseKey:
		return []string{"If both calls mean the same, make the new one with the earlier idempotency key: 'coflux runs rerun --reuse " + step + " " + c.Run + "'."}
	case c.Remedy == replay.ResumeEarlier:
		return []string{"If both calls mean the same, resume the earlier one with its own arguments: 'coflux runs rerun --reuse " + step + " " + c.Run + "'."}
	case c.Remedy == replay.RepairItem && earlier.FailedItem != "":
		return []string{"To skip or correct the failed item instead, restore the items, and run 'coflux runs repair " + earlier.FailedItem + " --value null', or the same with --arg."}
	}
	return nil
}

// describeChoices explains how to continue a run that has stopped, one way per line. query.StopOf reads
// the commands.
func (x *explainer) describeChoices(change string, c *replay.Conflict, earlier *calls.Calls) string {
	advice := x.describeRemedy(c, earlier)
	switch change {
	case calls.NoChange: // the next attempt would probably make yet another call
		return strings.Join(append(advice, acceptAllAdvice(c.Run), determinismAdvice), "\n")
	case calls.ChangeOfCode:
		advice = slices.Insert(advice, 0, x.oldCodeAdvice(c.Run))
	}
	advice = append(advice, "To accept only this difference, even if that repeats an effect, run 'coflux runs rerun --accept "+c.DifferenceID+" "+c.Run+"'.",
		"(--accept-changes would also accept all differences that have not been shown.)")
	shared, move := x.sharedDifferenceID(change, c, earlier.Recorded), describeMove(c, earlier.Recorded)
	if shared == "" {
		return strings.Join(advice, "\n")
	}
	commands := "'coflux failures retry --accept " + shared + "'"
	if c.Remedy == replay.ReuseResult || c.Remedy == replay.ReuseKey || c.Remedy == replay.ResumeEarlier {
		commands = "'coflux failures retry --reuse " + shared + "' or " + commands
	}
	if move != "" {
		advice = slices.Insert(advice, 0, "If tasks have only moved to that module, map them all with 'coflux runs rerun --moved "+move+" "+c.Run+"'.")
		commands = "'coflux failures retry " + shared + " --moved " + move + "', " + commands
	}
	return strings.Join(append(advice, "To decide for all runs that have stopped at the same difference, run "+commands+"."), "\n")
}

// describeMove returns the value of --moved that may resolve a conflict, or "".
func describeMove(c *replay.Conflict, recorded calls.Call) string {
	if !c.Earlier.Gone || c.Call.Type != state.TypeTask || c.Call.FormerModule != "" || recorded.Target != c.Call.Target || recorded.Module == "" || recorded.Module == c.Call.Module {
		return ""
	}
	return recorded.Module + "=" + c.Call.Module
}

func (x *explainer) oldCodeAdvice(run string) string {
	if x.assign.Code == "" {
		return "To continue as before, restore the old code and run 'coflux runs rerun " + run + "'."
	}
	return "To continue with the old code, run 'coflux runs rerun --same-version " + run + "'."
}

func reuseAdvice(step, run string) string {
	return "If both calls mean the same, use the earlier result with 'coflux runs rerun --reuse " + step + " " + run + "'."
}

func acceptAllAdvice(run string) string {
	return "To make every new call, even if that repeats an effect, run 'coflux runs rerun --accept-changes " + run + "'."
}

// formatNew shows the new call or operation of a conflict.
func formatNew(c *replay.Conflict) string {
	if c.Call != nil {
		return preview.Call(c.Call.Target, c.Call.Arguments)
	}
	return formatOperation(c.Operation.Operation)
}

func formatOperation(o calls.Operation) string {
	text := fmt.Sprintf("%s(%q)", o.Kind, o.Subject)
	if len(o.Values) > 0 {
		return preview.Call(text, o.Values)
	}
	return text
}
