package logs

import (
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
)

// A segment is kept if its run is in the tables or archived. It is dropped if its run is unknown or
// was removed by retention.
func TestLogsOfDeletedRunsAreDropped(t *testing.T) {
	t.Parallel()
	store := state.New()
	scratch := store.Scratch()
	err := scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Run{ID: "Rlive"})
		tx.Put(&state.Pack{ID: "P", Runs: state.JoinIDs("Rpacked"), Removed: state.JoinIDs("Rremoved")})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	entry, err := scratch.Entry(1).Encode()
	if err == nil {
		err = store.Apply(entry)
	}
	if err != nil {
		t.Fatal(err)
	}
	runs := []string{"Rlive", "Rpacked", "Rremoved", "Runknown", "Rnewest"}
	dir := t.TempDir()
	open := func() *journal.Journal {
		j, err := journal.Open(dir, hclog.NewNullLogger(), journal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return j
	}
	for _, run := range runs {
		j := open()
		line, err := journal.Encode(journal.Entry{RunID: run, ExecutionID: run + ":1:1"})
		if err == nil {
			err = j.Append(t.Context(), line)
		}
		if err != nil {
			t.Fatal(err)
		}
		j.Stop()
	}
	j := open()
	defer j.Stop()
	New(Config{Journal: j, Logger: hclog.NewNullLogger()}).prune(store.View(), time.Now().Add(time.Minute))
	var remaining []string
	for _, run := range runs {
		page, err := j.Query(t.Context(), journal.Query{RunID: run})
		if err != nil {
			t.Fatal(err)
		}
		remaining = append(remaining, fmt.Sprint(len(page.Entries)))
	}
	if fmt.Sprint(remaining) != "[1 1 0 0 1]" {
		t.Errorf("entries left for %v: %v", runs, remaining)
	}
}
