package alerts

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// A handler gets every failure, so its events are evaluated in pages that fit in a log entry. The
// notifications of a page are committed together with the position of the next one, and runs are
// not archived before their page.

const (
	// maxAlertPageBytes is about the size of the notifications that one decision creates.
	maxAlertPageBytes = state.MaxEntry / 4
	// MaxHandlerEvents is the maximum number of events for one run of a handler.
	MaxHandlerEvents = 100
)

// AlertsAreBehind reports whether a handler has another page to evaluate.
func AlertsAreBehind(v *state.View) bool {
	for a := range v.Alerts() {
		if a.Resume != nil {
			return true
		}
	}
	return false
}

func comparePositions(a, b state.AlertPosition) int {
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Run, b.Run))
}

// inPage reports whether this evaluation covers an event. run is "" if the event has none.
func (w *alertEvaluator) inPage(at int64, run string) bool {
	p := state.AlertPosition{At: at, Run: run}
	return comparePositions(w.from, p) <= 0 && comparePositions(p, w.until) < 0
}

// endedRoots walks the root executions that have ended within the page, in order.
func (w *alertEvaluator) endedRoots() iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		for e := range w.EndedRootsSince(w.from) {
			if !w.inPage(e.CompletedAt, e.Run) || !yield(e) {
				return
			}
		}
	}
}

// possibleEvent is a result that may cause an event.
type possibleEvent struct {
	state.AlertPosition
	text string
}

// selectPage sets the range of the evaluation. It ends at the current time, unless isLimited is set
// and the events might not fit.
func (w *alertEvaluator) selectPage(isLimited bool) {
	w.from, w.until = state.AlertPosition{At: w.EvaluatedUntil}, state.AlertPosition{At: w.Now}
	if w.Resume != nil && w.Resume.At == w.from.At {
		w.from = *w.Resume
	}
	if w.Resume = nil; !isLimited {
		return
	}
	events := append(w.possibleRunEvents(), w.possibleTaskEvents()...)
	for _, child := range w.failedChildren() {
		events = append(events, possibleEvent{child.AlertPosition, child.event.Workflow + child.event.Text})
	}
	slices.SortFunc(events, func(a, b possibleEvent) int { return comparePositions(a.AlertPosition, b.AlertPosition) })
	size := w.NotificationBytes
	for i, e := range events {
		if size >= maxAlertPageBytes && (i == 0 || e.AlertPosition != events[i-1].AlertPosition) {
			w.until, w.Resume = e.AlertPosition, &e.AlertPosition
			return
		}
		size += w.eventSize(e)
	}
}

// minEventBytes is about the size of an event without its names and text.
const minEventBytes = 150

func (w *alertEvaluator) eventSize(e possibleEvent) int {
	run := w.Run(e.Run)
	encoded, _ := json.Marshal(w.workspaceName(run.Workspace) + run.Module + run.Target + run.Schedule + e.text) // never fails
	return minEventBytes + len(encoded)
}

// possibleRunEvents returns a superset of the events of scanEndedRuns, up to more than a page.
func (w *alertEvaluator) possibleRunEvents() (events []possibleEvent) {
	if !w.subscribesTo(AlertFailed) && !w.subscribesTo(AlertRecovered) {
		return nil
	}
	for e := range w.endedRoots() {
		if e.Result.Retry > 0 || !w.appliesTo(e.Workspace, e.Module, e.Target) || w.Run(e.Run) == nil {
			continue
		}
		event := possibleEvent{AlertPosition: state.AlertPosition{At: e.CompletedAt, Run: e.Run}}
		if result := query.Outcome(&w.View, e.ID()); result != nil && result.Type.Failed() {
			event.text = query.FailureReason(result)
		} else if !w.subscribesTo(AlertRecovered) {
			continue
		}
		isFull := len(events)*minEventBytes >= maxAlertPageBytes && events[len(events)-1].Run != e.Run
		if events = append(events, event); isFull {
			break
		}
	}
	return events
}

// possibleTaskEvents returns a superset of the events of scanUnhandledFailures.
func (w *alertEvaluator) possibleTaskEvents() (events []possibleEvent) {
	if !w.subscribesTo(AlertTaskFailed) {
		return nil
	}
	finder := why.NewFailureFinder(&w.View)
	for e := range w.AllUnrequestedFailures() {
		if run := w.Run(e.Run); run != nil && w.appliesTo(run.Workspace, run.Module, run.Target) {
			if found := finder.InCall(run, e); found.Count > 0 && w.inPage(found.At, run.ID) {
				events = append(events, possibleEvent{state.AlertPosition{At: found.At, Run: run.ID}, eventText(found)})
			}
		}
	}
	return events
}

// putNotifications creates the notifications for the events of one evaluation, if there are any.
// They list all failures and recoveries for a handler, and otherwise the first MaxEvents.
func putNotifications(d *core.Decision, a *state.Alert, events []AlertEvent) error {
	var listed []AlertEvent
	others := 0
	for _, e := range events {
		if a.IsHandler() && (e.Kind == AlertFailed || e.Kind == AlertTaskFailed || e.Kind == AlertRecovered) {
			listed = append(listed, e)
		} else if others++; others <= MaxEvents {
			listed = append(listed, e)
		}
	}
	omitted := len(events) - len(listed)
	for batch := range slices.Chunk(listed, MaxHandlerEvents) {
		if _, err := putNotification(d, a, batch, omitted); err != nil {
			return err
		}
		omitted = 0
	}
	return nil
}
