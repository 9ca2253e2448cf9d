package state

import "bytes"

// IsCeleryTask reports whether the workflow is registered as a Celery task. w may be nil.
func (w *Workflow) IsCeleryTask() bool {
	// A registration by 0.4.0 shows it only through the parameter that holds the message.
	return w != nil && (w.CeleryQueue != "" || bytes.Contains(w.Definition, []byte(`{"name":"celery","default":"null"`)))
}

// celeryQueueKey orders the queued tasks of a Celery queue as their lanes do.
func (e *Execution) celeryQueueKey() (string, bool) {
	if e.Job.CeleryQueue == "" || !e.Queued() || e.InTenantLane() {
		return "", false
	}
	return join(e.Workspace, e.Job.CeleryQueue) + be8(e.SortKey(0)) + be8(e.Order) + e.key(), true
}

// FirstInCeleryQueue returns the task that is next in a Celery queue, or nil if none is queued.
func (v *View) FirstInCeleryQueue(workspace, queue string) *Execution {
	return firstRow[*Execution](v, TableExecutions, "celery_queue", join(workspace, queue))
}
