//go:build e2e

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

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

// checkSerialQueue checks that the tasks of ../testdata/formats/code/serial run one at a time, in
// the order in which they were sent, and before a task that is sent after the upgrade.
func (f *format) checkSerialQueue() {
	f.T.Helper()
	f.python("-c", "import sys; sys.path[:1] = 'mailroom', 'serial'; import bookkeeping; bookkeeping.enqueue(6)")
	f.awaitStatuses("running queued queued queued queued queued", "--label", "queue=ledger")
	f.expectOutput("celery-queue:ledger", "why", f.runs["second entry"])
	f.openGate("ledger")
	f.awaitStatuses("completed completed completed completed completed completed", "--label", "queue=ledger")

	var want []string
	for number := 1; number <= 6; number++ {
		want = append(want, fmt.Sprintf("ledger %d began", number), fmt.Sprintf("ledger %d ended", number))
	}
	effects, err := os.ReadFile(filepath.Join(f.effectsDir, "effects"))
	f.Must(err)
	got := regexp.MustCompile(`(?m)^ledger .*`).FindAllString(string(effects), -1)
	if !slices.Equal(got, want) {
		f.T.Errorf("the serial queue had the effects %q, want %q", got, want)
	}
}
