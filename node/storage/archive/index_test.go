package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

// A search finds runs by their arguments and errors, with the same results whether the runs are
// archived or still in the tables.
func TestSearch(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	nameByRun := map[string]string{}
	for name, argument := range map[string]string{"ann": `{"type":"dict","items":["customer",4711]}`, "bob": `"Größe 4711x"`, "eve": `[12, "two  words"]`} {
		run := k.do(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: k.workspace, Module: "shop", Target: name, Arguments: []state.Value{{Data: []byte(argument)}}})
		k.do(&runs.Cancel{Workspace: k.workspace, Execution: run.ExecutionID})
		nameByRun[run.RunID] = name
	}
	searches := map[string]string{"4711": "ann bob", "customer 4711": "ann", `"customer": 4711`: "ann", "GRÖSSE": "", "größe": "bob", `"two words" shop/`: "eve", `"words two"`: "", "items": "", "by:ann": ""}
	check := func(stage string) {
		t.Helper()
		for text, want := range searches {
			search, err := ParseSearch(text)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			page, err := k.archiver.Reader.List(t.Context(), k.store.View(), Query{Workspace: k.workspace, Limit: 10, Search: search})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range page {
				got = append(got, nameByRun[r.Run])
			}
			for run := range k.store.View().RunsByWorkspace(k.workspace, 0, "") {
				if MatchesSearch(SearchText(k.store.View(), k.store.View(), run.ID), search) {
					got = append(got, nameByRun[run.ID])
				}
			}
			if slices.Sort(got); strings.Join(got, " ") != want {
				t.Errorf("%s: search for %s returned %v, want %q", stage, text, got, want)
			}
		}
	}
	check("in the tables")
	var all []string
	for run := range nameByRun {
		all = append(all, run)
	}
	k.archive(all...)
	check("archived")
	check("with an index")
	entries, err := os.ReadDir(k.archiver.Reader.indexDir)
	if err != nil || len(entries) != 1 {
		t.Errorf("%d index files: %v", len(entries), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := k.archiver.Reader.Index(ctx, func(context.Context) (*state.View, error) { // simulates a node that has just started and has no state yet
		cancel()
		return state.New().View(), errors.New("this node is behind")
	}); err != nil {
		t.Fatal(err)
	}
	if entries, _ := os.ReadDir(k.archiver.Reader.indexDir); len(entries) != 1 {
		t.Errorf("%d index files after a restart", len(entries))
	}
	k.do(&settings.PutSetting{Name: state.ScopedName(state.SettingKeepRuns, k.workspace, ""), Value: 0})
	if err := k.archiver.applyRetention(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.archiver.Reader.updateIndexes(t.Context(), k.store.View())
	if entries, _ := os.ReadDir(k.archiver.Reader.indexDir); len(entries) != 0 {
		t.Errorf("%d index files for removed runs", len(entries))
	}
}

func TestParseSearchTerms(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"": nil, ` 4711  By `: {"4711", "by"}, `"No  store" by:Ann`: {"no store", "\nby:ann\n"}, `by:"Ann Lee" x`: {"\nby:ann lee\n", "x"}, "http://shop": {"http://shop"},
		`label:customer="Joe Doe" x`: {"\nlabel:customer=joe doe\n", "x"}, `label:"customer=Joe Doe"`: {"\nlabel:customer=joe doe\n"}, `label:a=b c="d"`: {"\nlabel:a=b\n", `c="d"`},
	} {
		if got, err := ParseSearch(text); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: %q %v", text, got, err)
		}
	}
	for _, text := range []string{`"no end`, "by: ann"} {
		if got, err := ParseSearch(text); err == nil {
			t.Errorf("%s: %q", text, got)
		}
	}
}

// Concurrent searches write the same index file. A concurrent reader always sees a complete file.
func TestIndexFilesAreWrittenAtomically(t *testing.T) {
	t.Parallel()
	reader := NewReader(nil, t.TempDir())
	path, index := filepath.Join(reader.indexDir, "key"+indexFormat), bytes.Repeat([]byte("word "), 1<<18)
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 5 {
				reader.saveIndex(path, index)
			}
		})
	}
	done := make(chan struct{})
	go func() { writers.Wait(); close(done) }()
	for {
		if got, err := os.ReadFile(path); err == nil && len(got) != len(index) {
			t.Errorf("a reader saw %d of %d bytes", len(got), len(index))
			break
		}
		select {
		case <-done:
			if entries, _ := os.ReadDir(reader.indexDir); len(entries) != 1 {
				t.Errorf("got %d index files, want 1", len(entries))
			}
			return
		default:
		}
	}
	<-done
}

// BenchmarkSearch searches the index of 100,000 runs for a term that matches none of them.
func BenchmarkSearch(b *testing.B) {
	reader := NewReader(nil, b.TempDir())
	var rows []state.Effect
	for i := range 100 {
		index := make([]byte, 0, 1<<20)
		for n := range 1000 {
			index = fmt.Appendf(index, "R%06d value\nr%06d\nshop.flows/ship\nby:ann\nnode:alpha\nnode:beta\n{\"customer\": %d, \"day\": \"2026-12-%02d\"} %s\n\x00", i*1000+n, i*1000+n, n*7919, n%28, strings.Repeat("more ", 30))
		}
		key := fmt.Sprintf("%064d", i)
		if err := os.WriteFile(filepath.Join(reader.indexDir, key+indexFormat), index, 0o600); err != nil {
			b.Fatal(err)
		}
		row, err := state.EncodeRow(&state.Pack{ID: fmt.Sprint("P", i), Workspace: "W", BlobKey: key, First: int64(i), Last: int64(i) + 1, Runs: "R1\n"})
		if err != nil {
			b.Fatal(err)
		}
		rows = append(rows, row)
	}
	v, err := state.NewView(rows)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if runs, err := reader.List(context.Background(), v, Query{Workspace: "W", Limit: 50, Search: []string{"matches nothing"}}); err != nil || len(runs) > 0 {
			b.Fatal(runs, err)
		}
	}
}
