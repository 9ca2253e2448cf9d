package query

import (
	"cmp"
	"math"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The limit of a Celery queue is a named limit. A task needs it because of its queue, whatever its
// target and version declare, so the limit also covers a backlog and retries with older code.
const (
	// QueueLabel is the label that names the queue of a run.
	QueueLabel = "queue"
	// QueueLimitPrefix precedes the name of a queue in the name of its limit.
	QueueLimitPrefix = "celery-queue:"
)

// CeleryQueue returns the queue of the Celery task that e is an attempt of, or "".
func CeleryQueue(v *state.View, e *state.Execution) string {
	if e.Job.CeleryQueue != "" || e.Step != 1 {
		return e.Job.CeleryQueue
	}
	run, w := v.Run(e.Run), v.Workflow(e.Workspace, e.Module, e.Target)
	switch {
	case run == nil || run.Parent != "":
		return ""
	case w != nil && w.CeleryQueue != "": // a task that is started by hand has no label
		return cmp.Or(run.Labels[QueueLabel], w.CeleryQueue)
	case CeleryID(v, e) != "":
		return run.Labels[QueueLabel]
	}
	return ""
}

// QueueLimits returns the limits that the Celery application of a workspace has registered.
func QueueLimits(v *state.View, workspace string) []state.DeclaredLimit {
	if w := v.Workflow(workspace, CeleryModule, CeleryCancelled); w != nil {
		return w.QueueLimits
	}
	return nil
}

// IsQueueLimit reports whether a name is that of a Celery queue's limit.
func IsQueueLimit(name string) bool { return strings.HasPrefix(name, QueueLimitPrefix) }

// queueLimitOf returns the name of the limit of e's Celery queue, or "" if there is no such limit.
func (l *DeclaredLimits) queueLimitOf(e *state.Execution) string {
	queue := CeleryQueue(l.view, e)
	if queue == "" || *l.Bound(e.Workspace, QueueLimitPrefix+queue) == (Bound{MaxConcurrency: math.MaxInt}) {
		return ""
	}
	return QueueLimitPrefix + queue
}

// MustFollow returns the task that must start before e because their queue has a limit of 1, or nil.
// Tasks that an older leader has queued have no order, nor have those that were queued for a tenant
// under another limit.
func (l *DeclaredLimits) MustFollow(e *state.Execution) *state.Execution {
	queue := e.Job.CeleryQueue
	if queue == "" || len(e.KeptLimits) > 0 || e.InTenantLane() || !l.IsSerial(e.Workspace, queue) {
		return nil
	}
	if first := l.view.FirstInCeleryQueue(e.Workspace, queue); first != nil && first.ID() != e.ID() {
		return first
	}
	return nil
}

// IsSerial reports whether a Celery queue has a limit of 1.
func (l *DeclaredLimits) IsSerial(workspace, queue string) bool {
	return l.Bound(workspace, QueueLimitPrefix+queue).MaxConcurrency == 1
}
