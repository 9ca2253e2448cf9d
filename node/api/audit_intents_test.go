package api_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/google/go-cmp/cmp"
)

// An intent restores the entry of a submission, but never turns a refusal into a run.
func TestRestoreAudit(t *testing.T) {
	t.Parallel()
	m, dir := apitest.NewMemoryNode(t), t.TempDir()
	open, w := m.Server(nil)
	log, err := audit.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	log.Begin(audit.Intent{Entry: audit.Entry{Who: "stuck"}}) // prevents checkpoints
	s := m.Serve(base.Config{Logger: open.Logger, Audit: log})
	apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": []any{}})
	m.Busy = true
	apitest.DoRequest(s, "POST", "/api/submit_workflow", `{"workspace":"default","module":"m","target":"t","arguments":[]}`)
	byOutcome := func() map[string]audit.Entry {
		entries, err := log.Read(audit.Query{Who: "anonymous", Limit: 10})
		if err != nil || len(entries) != 2 {
			t.Fatal(entries, err)
		}
		entries[0].Time, entries[1].Time = 0, 0
		return map[string]audit.Entry{entries[0].Outcome: entries[0], entries[1].Outcome: entries[1]}
	}
	before := byOutcome()
	if err := errors.Join(log.Close(), os.Remove(filepath.Join(dir, "submissions.jsonl")), os.Remove(filepath.Join(dir, "overloaded.jsonl"))); err != nil {
		t.Fatal(err)
	}
	if log, err = audit.Open(dir); err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := base.RestoreAudit(t.Context(), log, m, m.Archive); err != nil {
		t.Fatal(err)
	}
	refused := before["overloaded"]
	refused.Outcome = audit.Unknown
	if diff := cmp.Diff(map[string]audit.Entry{audit.Allowed: before[audit.Allowed], audit.Unknown: refused}, byOutcome()); diff != "" {
		t.Error(diff)
	}
}
