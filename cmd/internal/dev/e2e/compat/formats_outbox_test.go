//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// python runs Python in ../testdata/formats/code with this build's package, and returns its stdout.
func (f *format) python(args ...string) string {
	f.T.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(f.T.Context(), formatPython(), append([]string{"-B"}, args...)...)
	cmd.Dir, cmd.Stderr = e2e.Testdata("formats", "code"), &stderr
	cmd.Env = slices.Concat(e2e.Environment(), f.Env, []string{"COFLUX_HOST=" + f.queryNode.Host(), "PYTHONPATH=" + programs{source: e2e.Source()}.sdk()})
	out, err := cmd.Output()
	if err != nil {
		f.T.Fatalf("python %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

// outboxRow is a row of the table coflux_outbox.
type outboxRow struct{ ID, Error string }

func (r outboxRow) isHeld() bool { return strings.HasPrefix(r.Error, "held") }

// outboxRows returns the rows in the database of a library, oldest first.
func (f *format) outboxRows(library string) (rows []outboxRow) {
	f.T.Helper()
	const query = `import json, sqlite3, sys
rows = sqlite3.connect(sys.argv[1], timeout=60).execute("SELECT id, error FROM coflux_outbox ORDER BY id")
print(json.dumps([{"ID": id, "Error": error} for id, error in rows]))`
	f.Must(json.Unmarshal([]byte(f.python("-c", query, filepath.Join(f.effectsDir, library+".db"))), &rows))
	return rows
}

// checkOutboxes checks that each job in the outboxes of shipping.py and webshop, in
// ../testdata/formats/code, runs exactly once. Each outbox has three rows:
//
//	undeleted  its job has run, but the row was not deleted
//	crashed    its process exited between the commit and the submission
//	refused    the mesh was down
//
// The relay sends the last row at any age. Once the idempotency keys of the others have expired, it
// holds them until an operator sends them.
func (f *format) checkOutboxes() {
	f.T.Helper()
	for _, outbox := range []struct {
		library, relay, workflow string
		arguments                string   // what the job reports after its name
		send                     []string // the arguments of Python that send rows by ID
	}{
		{"sqlalchemy", "shipping/relay_outbox", "shipping/ship", " ['new']", []string{"-c", "import shipping, sys; shipping.send(*sys.argv[1:])"}},
		{"django", "webshop/relay_outbox", "webshop.tasks/welcome", " ['new'] 50", []string{"webshop/manage.py", "coflux_outbox", "--send"}},
	} {
		stored := f.outboxRows(outbox.library)
		if len(stored) != 3 {
			f.T.Fatalf("the outbox of %s has the rows %v, want 3", outbox.library, stored)
		}
		f.queryNode.ExpectCLI("", "triggers", "resume", outbox.relay)
		var rows []outboxRow
		e2e.Await(f.T, e2e.WaitTimeout, func() string {
			f.coflux("triggers", "poll", outbox.relay)
			if rows = f.outboxRows(outbox.library); slices.ContainsFunc(rows, func(r outboxRow) bool { return !r.isHeld() }) {
				return fmt.Sprintf("%s has not processed the rows %v", outbox.relay, rows)
			}
			return ""
		})
		var held []string
		for _, row := range rows {
			held = append(held, row.ID)
		}
		const keyLifetime = 23 * time.Hour
		if f.withinRetention(keyLifetime) && held != nil || !f.withinRetention(keyLifetime+2*time.Hour) && !slices.Equal(held, []string{stored[0].ID, stored[1].ID}) {
			f.T.Errorf("%s holds %v of the rows %v, which are from %s", outbox.relay, held, stored, f.runs["delivered at"])
		}
		if held != nil {
			f.python(append(outbox.send, held...)...)
		}
		if rows := f.outboxRows(outbox.library); len(rows) > 0 {
			f.T.Errorf("the rows %v remain in the outbox of %s", rows, outbox.library)
		}

		f.awaitStatuses("completed completed completed completed", "--workflow", outbox.workflow)
		f.expectEffects(outbox.library+" ", "delivered"+outbox.arguments, "undeleted"+outbox.arguments, "crashed"+outbox.arguments, "refused"+outbox.arguments)
		for _, row := range stored {
			f.awaitStatuses("completed", "--label", "job="+row.ID)
		}
	}
}
