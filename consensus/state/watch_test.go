package state

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
)

// fires reports whether a watch fires now.
func fires(t *testing.T, w *Watch) bool {
	t.Helper()
	notified := w.watches.subscribe(w)
	defer w.watches.unsubscribe(w, notified)
	select {
	case <-notified:
		return true
	default:
		return false
	}
}

func TestWatchesFireOnChangesToReadSet(t *testing.T) {
	t.Parallel()
	s := New()
	commit(t, s, 1, put(newExecution("R1", 1), newExecution("R2", 1)))
	reads := map[string]func(*View){
		"a row":         func(v *View) { v.Execution(ExecutionID{"R1", 1, 1}) },
		"a missing row": func(v *View) { v.Execution(ExecutionID{"R1", 7, 1}) },
		"rows of a run": func(v *View) { drain(v.RunExecutions("R1", 0)) },
		"a whole index": func(v *View) { drain(v.EndedRoots()) },
		"the last row":  func(v *View) { lastRow[*Execution](v, TableExecutions, "id", "R1\x00") },
	}
	for name, read := range reads {
		v := s.View().Watching()
		read(v)
		if fires(t, v.Changed()) {
			t.Errorf("%s: fired before any change", name)
		}
		commit(t, s, 2, put(newExecution("R3", 1)))
		if name != "a whole index" && fires(t, v.Changed()) {
			t.Errorf("%s: fired for another run", name)
		}
		e := newExecution("R1", 1)
		e.Result = &Result{Type: ResultValue}
		commit(t, s, 3, put(e))
		if !fires(t, v.Changed()) {
			t.Errorf("%s: did not fire", name)
		}
		commit(t, s, 4, put(newExecution("R1", 1)))
	}
	v := s.View().Watching()
	v.Run("R9")
	for i := range watchHistory {
		commit(t, s, 5, put(newExecution(fmt.Sprint("Q", i), 1)))
	}
	if !fires(t, v.Changed()) {
		t.Error("the watch did not fire after its history was discarded")
	}
	v = s.View().Watching()
	v.Run("R9")
	var snapshot bytes.Buffer
	if _, err := s.Freeze().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	commit(t, s, 6, put(newExecution("R4", 1)))
	if fires(t, v.Changed()) {
		t.Error("fired for another run")
	}
	if err := s.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
}

func drain[T any](rows func(func(T) bool)) {
	for range rows {
	}
}

// A wait ends only when the watched rows change, and leaks no subscribers.
func TestWaitersAreWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		woken := make(chan string, 2)
		for _, run := range []string{"R1", "R2"} {
			v := s.View().Watching()
			drain(v.RunExecutions(run, 0))
			go func() {
				if err := v.Changed().Wait(context.Background()); err == nil {
					woken <- run
				}
			}()
		}
		synctest.Wait()
		commit(t, s, 1, put(newExecution("R3", 1)))
		synctest.Wait()
		if len(woken) > 0 {
			t.Errorf("%s was woken by a change to another run", <-woken)
		}
		commit(t, s, 2, put(newExecution("R2", 1)))
		if got := <-woken; got != "R2" {
			t.Errorf("%s was woken", got)
		}
		var snapshot bytes.Buffer
		if _, err := New().Freeze().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
		if err := s.Restore(&snapshot); err != nil {
			t.Fatal(err)
		}
		if got := <-woken; got != "R1" {
			t.Errorf("%s was woken", got)
		}
		synctest.Wait()
		if len(s.watches.subscribers) > 0 {
			t.Errorf("%d subscribers leaked", len(s.watches.subscribers))
		}
	})
}
