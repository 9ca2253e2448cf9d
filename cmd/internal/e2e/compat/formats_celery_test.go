//go:build e2e

package compat

// checkCeleryTasks checks that the queued tasks of ../testdata/formats/code/mailroom run once, with
// their IDs, arguments, chains and retry counts, and that a task with an ETA can be revoked.
func (f *format) checkCeleryTasks() {
	f.T.Helper()
	for _, id := range []string{"queued", "head", "tail", "retry"} {
		f.awaitStatuses("completed", "--label", "celery_id="+id)
	}
	f.awaitStatuses("queued", "--label", "celery_id=distant")
	f.python("-c", "import sys; sys.path[0] = 'mailroom'; import mailroom; mailroom.app.control.revoke('distant')")
	for _, id := range []string{"distant", "revoked"} {
		f.awaitStatuses("cancelled", "--label", "celery_id="+id)
	}
	f.expectEffects("celery ", "queued 1 datetime.date(2026, 12, 24)", "head 10 None", "tail 11 None", "retry 0", "retry 1")
}
