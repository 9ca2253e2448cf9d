package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// dump returns the contents of all indexes of v, in order.
func dump(v *View) (lines []string) {
	for _, s := range specs {
		for _, name := range append([]string{"id"}, indexNames(s)...) {
			for r := range walk[Row](v, s.number, name, "", "") {
				lines = append(lines, fmt.Sprintf("%v %s %q %p", s.number, name, r.key(), r))
			}
		}
	}
	return lines
}

func indexNames(s spec) (names []string) {
	for _, ix := range s.indexes {
		names = append(names, ix.name)
	}
	return names
}

// churn makes some random changes.
func churn(tx *Tx, random *rand.Rand) {
	for range 1 + random.IntN(6) {
		id := ExecutionID{fmt.Sprint("R", random.IntN(20)), 1 + random.IntN(3), 1}
		old := tx.Execution(id)
		if old != nil && random.IntN(3) == 0 {
			tx.Delete(old)
			continue
		}
		e := newExecution(id.Run, id.Step)
		e.Workspace, e.MemoKey, e.Due = fmt.Sprint("W", random.IntN(2)), []string{"", "k"}[random.IntN(2)], random.IntN(2) == 0
		if random.IntN(2) == 0 {
			e.Result = &Result{Type: ResultValue}
		}
		tx.Put(e)
	}
}

// A decision that is refused or panics is rolled back completely, including for an iterator opened
// during it. After a successful decision, each row appears once in each index, at the position that
// its keys determine.
func TestDecisionsCommitOrRollBack(t *testing.T) {
	t.Parallel()
	refused := errors.New("refused")
	for seed := range uint64(25) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := New()
		for i := range 10 {
			committed := dump(s.View())
			scratch := s.Scratch()
			for range 8 {
				before := dump(scratch.View())
				var wantVisited []string
				for e := range scratch.View().EndedRoots() {
					wantVisited = append(wantVisited, e.ID().String())
				}
				var visited []string
				err := scratch.Try(func(tx *Tx) error {
					next := scratch.View().EndedRoots()
					for e := range next {
						visited = append(visited, e.ID().String())
						churn(tx, random)
					}
					churn(tx, random)
					switch random.IntN(3) {
					case 0:
						return refused
					case 1:
						panic(refused)
					}
					return nil
				})
				if diff := cmp.Diff(wantVisited, visited); diff != "" {
					t.Fatalf("seed %d: an iterator saw later changes: %s", seed, diff)
				}
				if err == nil {
					continue
				}
				if diff := cmp.Diff(before, dump(scratch.View())); diff != "" {
					t.Fatalf("seed %d: not rolled back: %s", seed, diff)
				}
			}
			if diff := cmp.Diff(committed, dump(s.View())); diff != "" {
				t.Fatalf("seed %d: the committed state changed: %s", seed, diff)
			}
			data, err := scratch.Entry(int64(i)).Encode()
			if err == nil {
				err = s.Apply(data)
			}
			if err != nil {
				t.Fatal(err)
			}
			checkIndexes(t, s.View())
		}
	}
}

// checkIndexes verifies all indexes against the rows.
func checkIndexes(t *testing.T, v *View) {
	t.Helper()
	for _, s := range specs {
		for _, ix := range s.indexes {
			var want, got []string
			for r := range walk[Row](v, s.number, "id", "", "") {
				if k, ok := ix.key(r); ok {
					want = append(want, fmt.Sprintf("%q %p", k, r))
				}
			}
			slices.Sort(want)
			if tr := v.txn.treeForWalk(s.number.tree(ix.name)); tr != nil {
				tr.Scan(func(e entry) bool { got = append(got, fmt.Sprintf("%q %p", e.key, e.row)); return true })
			}
			slices.Sort(got)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("%s of %s: %s", ix.name, s.name, diff)
			}
		}
	}
}

// A view is unaffected by later commits and by a leader's tentative changes.
func TestViewsAreImmutable(t *testing.T) {
	t.Parallel()
	s := New()
	commit(t, s, 1, put(newExecution("R1", 1), newExecution("R2", 1)))
	stop := make(chan struct{})
	done := make(chan error)
	for range 4 {
		go func() {
			for {
				v := s.View()
				if a, b := dump(v), dump(v); !slices.Equal(a, b) {
					done <- errors.New(cmp.Diff(a, b))
					return
				}
				select {
				case <-stop:
					done <- nil
					return
				default:
				}
			}
		}()
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 60 {
		other := s.Scratch()
		_ = other.Try(func(tx *Tx) error { churn(tx, random); return nil })
		commit(t, s, int64(i), func(tx *Tx) error { churn(tx, random); return nil })
	}
	close(stop)
	for range 4 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func TestRowsNotIn(t *testing.T) {
	t.Parallel()
	random, store := rand.New(rand.NewPCG(1, 2)), New()
	for range 100 {
		before, scratch := store.View(), store.Scratch()
		_ = scratch.Try(func(tx *Tx) error {
			for range random.IntN(30) {
				row := &Step{Run: fmt.Sprint("R", random.IntN(200)), Number: 1}
				if tx.Step(row.ID()) != nil && random.IntN(2) == 0 {
					tx.Delete(row)
				} else {
					tx.Put(row)
				}
			}
			return nil
		})
		entry, _ := scratch.Entry(1).Encode()
		if err := store.Apply(entry); err != nil {
			t.Fatal(err)
		}
		for _, views := range [][2]*View{{store.View(), before}, {before, store.View()}} {
			other := slices.Collect(views[1].Rows())
			want := slices.DeleteFunc(slices.Collect(views[0].Rows()), func(r Row) bool { return slices.Contains(other, r) })
			if got := slices.Collect(views[0].RowsNotIn(views[1])); !slices.Equal(got, want) {
				t.Fatalf("got %d rows, want %d", len(got), len(want))
			}
		}
	}
}
