package modules

import (
	"path/filepath"
	"testing"
	"time"
)

// Code that was being imported when a node crashed becomes suspect: new code temporarily after the
// first crash, and old code only after repeated crashes. No code is suspect after a clean shutdown
// or a reboot.
func TestSuspectCode(t *testing.T) {
	dir := t.TempDir()
	start := func(boot string) *importGuard {
		t.Helper()
		guard, err := openImportGuard(dir, boot)
		if err != nil {
			t.Fatal(err)
		}
		return guard
	}
	crash := func(guard *importGuard, code string, isNew bool) {
		t.Helper()
		if _, err := guard.begin(code, isNew); err != nil {
			t.Fatal(err)
		}
	}
	first := start("A")
	crash(first, "new@1", true)
	crash(first, "old@1", false)
	end, err := first.begin("good@1", true)
	if err != nil {
		t.Fatal(err)
	}
	end()
	second := start("A")
	if suspects := second.suspected(true); len(suspects) != 1 || time.Until(suspects["new@1"]) > newCodePeriod || time.Until(suspects["new@1"]) < newCodePeriod-time.Minute {
		t.Errorf("after a crash: %v", suspects)
	}
	for range maxToleratedCrashes {
		if suspects := start("A").suspected(false); len(suspects) != 1 {
			t.Errorf("old code should not be suspect: %v", suspects)
		}
		crash(start("A"), "old@1", false)
	}
	if suspects := start("A").suspected(false); len(suspects) != 2 || time.Until(suspects["old@1"]) > newCodePeriod {
		t.Errorf("after too many crashes: %v", suspects)
	}
	if suspects := start("B").suspected(false); len(suspects) != 0 {
		t.Errorf("after a reboot: %v", suspects)
	}
	crash(start("B"), "new@1", true)
	start("B").markCleanShutdown()
	if suspects := start("B").suspected(false); len(suspects) != 0 {
		t.Errorf("after a clean shutdown: %v", suspects)
	}
}

// A node imports all code at startup, so a kill during startup interrupts every import. Code that
// the node has served before does not become suspect, even if it is new.
func TestPreviouslyServedCodeIsTrusted(t *testing.T) {
	dir := t.TempDir()
	start := func() *importGuard {
		t.Helper()
		guard, err := openImportGuard(filepath.Join(dir, "takeovers"), "A")
		if err != nil {
			t.Fatal(err)
		}
		return guard
	}
	first := start()
	end, err := first.begin("x@1", true)
	if err != nil {
		t.Fatal(err)
	}
	first.markServed("x@1")
	end()
	if _, err := start().begin("x@1", true); err != nil {
		t.Fatal(err)
	}
	if guard := start(); !guard.hasServed("x@1") || len(guard.suspected(false)) != 0 {
		t.Errorf("after a kill during startup: %v", guard.suspected(false))
	}
	if guard := start(); guard.hasServed("y@1") {
		t.Error("code that was never served is marked as served")
	}
}

// A minority of the nodes imports new code immediately. If one of them disappears, the remaining
// nodes wait.
func TestImportOrder(t *testing.T) {
	now, removed := time.Now(), ""
	isRemoved := func(id string) bool { return id == removed }
	alive := map[string]servingNode{"a": {"first", false}, "b": {"second", true}, "c": {"third", true}}
	guardFor := func(self string) *importGuard {
		guard := &importGuard{turns: map[string]*turn{}}
		guard.isNext("x@1", self, alive, isRemoved, now)
		return guard
	}
	second, third := guardFor("b"), guardFor("c")
	check := func(guard *importGuard, self string, now time.Time, want bool, wantLost string) {
		t.Helper()
		if got, lost := guard.isNext("x@1", self, alive, isRemoved, now); got != want || lost != wantLost {
			t.Errorf("%s: %v, lost %q", self, got, lost)
		}
	}
	check(second, "b", now, true, "")
	check(third, "c", now, false, "")
	check(third, "c", now.Add(2*turnTimeout), true, "") // the second node is slow
	delete(alive, "b")
	check(third, "c", now.Add(2*turnTimeout), false, "") // the second node may be only briefly offline
	check(third, "c", now.Add(2*turnTimeout+nodeLostTimeout), false, "second")
	removed = "b"
	check(guardFor("c"), "c", now, true, "")
	alive["b"] = servingNode{"second", true}
	check(third, "c", now, false, "")
	alive["b"] = servingNode{"second", false}
	check(third, "c", now, true, "")
	alive["d"], alive["e"] = servingNode{"fourth", true}, servingNode{"fifth", true}
	check(guardFor("d"), "d", now, true, "") // two of five may proceed: d and c
	check(guardFor("e"), "e", now, false, "")
}
