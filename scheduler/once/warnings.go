package once

import (
	"fmt"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// These uses of once= behave as documented, but probably not as their authors expect.

// warnIfClaimedInBase warns that a key does not keep a derived workspace from repeating an effect.
func warnIfClaimedInBase(d *core.Decision, e *state.Execution, key string) {
	for w := range d.Lineage(e.Workspace) {
		if k := d.OnceKey(w.ID, key); w.ID != e.Workspace && k != nil && k.Status != state.OnceFailed {
			d.Warn(e, e.Target+" runs although workspace "+w.Name+" has used the key "+strconv.Quote(key)+", because each workspace has its own keys.")
			return
		}
	}
}

// warnAboutSimilarKeys warns that a new key spells a number differently from an existing one.
func warnAboutSimilarKeys(d *core.Decision, e *state.Execution, r *ClaimOnce) {
	for _, similar := range r.SimilarKeys {
		if k := d.OnceKey(e.Workspace, similar); k != nil && !k.IsOpen() {
			d.WarnRun(e, fmt.Sprintf("%s runs with the key %q, although %q exists: they differ only in the trailing zeros of a Decimal. "+
				"If they are the same effect, it now repeats. Give the Decimal a format in the key, as in {amount:.2f}.", e.Target, r.Key, similar))
			return
		}
	}
}

// warnAboutResumption warns if e has resumed a workflow that was cancelled, or that will fail again.
// ended is the attempt of that workflow before resumed.
func warnAboutResumption(d *core.Decision, e *state.Execution, k *state.OnceKey, ended, resumed *state.Execution) {
	for nested := range d.OnceKeysByRun(ended.Run) {
		if nested.Status == state.OnceUnknown {
			refusal := refuseOnce(d, nested, CodeOnceUnknown, "was used by a call that may or may not have had its effect")
			d.Warn(e, fmt.Sprintf("This run resumes run %s, but %s", ended.Run, refusal.Message))
			break
		}
	}
	key := query.ShellQuote(k.Key)
	switch outcome := query.Outcome(&d.View, ended.ID()); {
	case outcome != nil && outcome.Type == state.ResultCancelled:
		text := fmt.Sprintf("Run %s had been cancelled, but run %s has resumed it, because both have the key %q. "+
			"To keep a cancelled workflow from resuming, run: coflux once record --closed %s", ended.Run, e.Run, k.Key, key)
		d.Warn(e, text)
		d.Warn(resumed, text)
	case d.Hooks.Compensated(&d.View, ended):
		d.Warn(e, fmt.Sprintf("This run resumes run %s, because both have the key %q. That run has made calls after a failure, which it keeps, so it will probably fail again. "+
			"If those calls have undone its work, run this and submit again: coflux %s",
			ended.Run, k.Key, query.UndoCommand(k)))
	}
}

// warnAboutPendingEvents warns a call of a finished workflow if events for that workflow are queued.
func warnAboutPendingEvents(d *core.Decision, e *state.Execution, k *state.OnceKey) {
	if k.AwaitedEvent == "" {
		return
	}
	for range d.EventsByKey(k.Workspace, k.AwaitedEvent) {
		d.Warn(e, finishedReceiverWarning(d, k.Workspace, k.AwaitedEvent))
		return
	}
}

// WarnIfReceiverFinished warns the sender of a queued event, and the run of its finished receiver
// unless that is archived. It returns the warning, or "".
func WarnIfReceiverFinished(d *core.Decision, event *state.Event) string {
	text := finishedReceiverWarning(d, event.Workspace, event.Key)
	if text == "" {
		return ""
	}
	if sender, ok := state.ParseExecutionID(event.Sender); ok {
		d.WarnRun(d.Execution(sender), text)
	}
	d.Warn(d.Execution(finishedReceiver(d, event.Workspace, event.Key).Owner()), text)
	return text
}

func finishedReceiverWarning(d *core.Decision, workspace, event string) string {
	k := finishedReceiver(d, workspace, event)
	if k == nil {
		return ""
	}
	return fmt.Sprintf("The event %q is queued, but %s (run %s), which waited for that key, has finished. It has once=, so a new submission with the key %q does not receive the event. "+
		"To start a workflow again for later events, use concurrency= instead of once=.", event, k.Target, k.Owner().Run, k.Key)
}

// finishedReceiver returns the key of the finished workflow that has waited for an event key. It
// returns nil if there are several, because the next one may then receive the event.
func finishedReceiver(d *core.Decision, workspace, event string) (only *state.OnceKey) {
	for k := range d.OnceKeysByEvent(workspace, event) {
		if only != nil {
			return nil
		}
		only = k
	}
	return only
}
