package modules

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// loaderWithOldCode returns a loader with versions of 200 tasks. Version i was used i milliseconds
// before now.
func loaderWithOldCode(versions int, now time.Time) *loader {
	l := &loader{codes: map[string]*deployedCode{}, old: map[string]*oldCode{}, needs: Needs{Old: map[string]state.CodeDemand{}}}
	ready := make(chan struct{})
	close(ready)
	for i := range versions {
		name, old := fmt.Sprint("shop@", i), &oldCode{usedAt: now.Add(-time.Duration(i) * time.Millisecond)}
		for task := range 200 {
			old.targets = append(old.targets, state.DeclaredTarget{Module: "m", Name: fmt.Sprint("task", task), Code: name})
		}
		l.codes[name], l.old[name] = &deployedCode{ready: ready}, old
	}
	return l
}

func TestOldCodeDeclaresWhatIsInDemand(t *testing.T) {
	t.Parallel()
	l := loaderWithOldCode(300, time.Now())
	for name := range l.old {
		l.needs.Old[name] = state.CodeDemand{Targets: []string{"m/task7"}, Queued: true}
	}
	l.needs.Old["shop@299"] = state.CodeDemand{Targets: []string{"m/missing"}, Queued: true}
	clear(l.codes)
	complete, wanted := 0, 0
	for _, target := range l.targets() {
		if !target.Partial {
			complete++
		}
		if target.Name == "task7" {
			wanted++
		}
	}
	if complete != 200 || wanted != 300 || len(l.awaitedLocked()) > 0 {
		t.Errorf("%d targets of complete versions, %d in demand, and imports of %v", complete, wanted, l.awaitedLocked())
	}
	for name := range l.old {
		l.needs.Old[name] = state.CodeDemand{Targets: []string{"m/missing", "m/task1", "m/task2", "m/task3", "m/task4", "m/task5", "m/task6", "m/task7", "m/task8"}}
	}
	if size := state.DeclaredBytes(l.targets()); size > completeBytes+partialBytes {
		t.Errorf("the declaration has %d bytes", size)
	}
}

func TestIdleOldCodeIsUnloaded(t *testing.T) {
	t.Parallel()
	now := time.Now()
	l := loaderWithOldCode(10, now)
	l.old["shop@7"].frequent = true
	l.needs.Old["shop@8"] = state.CodeDemand{Queued: true}
	keptAt := func(at time.Time) string {
		keep := l.updateOldLocked(at, func(name string) (time.Time, bool) { return time.Time{}, name == "shop@9" })
		return fmt.Sprint(slices.Sorted(maps.Keys(keep)))
	}
	if got := keptAt(now); got != "[shop@0 shop@1 shop@2 shop@3 shop@7 shop@9]" {
		t.Errorf("at first, %s stay loaded", got)
	}
	if got := keptAt(now.Add(idleTimeout)); got != "[shop@9]" || len(l.old) != 2 {
		t.Errorf("later, %s stay loaded, with %d records", got, len(l.old))
	}
}

func TestEveryFailedVersionIsPublished(t *testing.T) {
	t.Parallel()
	l, name := &loader{loadErrors: map[string]*loadError{}}, "shop@"
	for range maxOldErrors + 1 {
		name += "a"
		l.loadErrors[name] = &loadError{reason: "details"}
	}
	if got := l.errorsLocked(); len(got) != maxOldErrors+1 || got[name] == "details" || got["shop@a"] != "details" {
		t.Errorf("the errors are %v", got)
	}
}
