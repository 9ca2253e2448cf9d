package activation

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Triggers prints and returns the differences between before and after, or nil if there are
// none.
func (r Reporter) Triggers(
	before Snapshot,
	after map[string]apitype.Trigger,
	resumed []string,
) *apitype.TriggerChanges {
	changes := &apitype.TriggerChanges{
		Added:   []string{},
		Removed: []string{},
		Changed: []string{},
		Renamed: map[string]string{},
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		t := after[name]
		old, existed := before.Triggers[name]
		paused := ""
		if t.Paused {
			paused = " (paused)"
		}
		if _, renamed := before.Triggers[t.Succeeds]; renamed && !existed {
			changes.Renamed[name] = t.Succeeds
			r.printf("trigger renamed: %s to %s, with its state%s", t.Succeeds, name, paused)
			old, existed = before.Triggers[t.Succeeds]
		} else if !existed {
			changes.Added = append(changes.Added, name)
			r.printf("trigger %s: %s watches %s%s", addedOrResumed(name, resumed), name, t.Watches, paused)
			if t.Paused {
				r.printf("activate it %s", r.HowTo("triggers resume "+name))
			}
		}
		if effect := changeEffect(old, t.Source); existed && effect != "" {
			changes.Changed = append(changes.Changed, name)
			r.printf("trigger changed: %s watches %s%s", name, t.Watches, effect)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before.Triggers)) {
		if _, stillExists := after[name]; !stillExists && !slices.Contains(slices.Collect(maps.Values(changes.Renamed)), name) {
			changes.Removed = append(changes.Removed, name)
			r.printf("trigger removed: %s watched %s", name, before.Triggers[name].Watches)
		}
	}
	if len(changes.Added)+len(changes.Removed)+len(changes.Changed)+len(changes.Renamed) == 0 {
		return nil
	}
	return changes
}

// changeEffect returns the end of the message about a trigger whose source has changed, or "" if it
// is unchanged.
func changeEffect(old trigger, s apitype.Source) string {
	switch {
	case old.Source == sourceDigest(s):
		return ""
	case s.Kind != "files":
		return "."
	case s.SkipExisting:
		return ". Newly matching files start runs, unless they are older than the trigger (existing=False)."
	}
	return ". All newly matching files start runs, including old ones."
}

// ExistingItems reports the triggers whose existing rows or emails wait for a choice, or may do so
// after the first poll.
func (r Reporter) ExistingItems(before Snapshot, triggers map[string]apitype.Trigger) {
	for _, name := range slices.Sorted(maps.Keys(triggers)) {
		t := triggers[name]
		_, existed := before.Triggers[name]
		switch {
		case t.Existing != nil:
			command := "triggers resume " + name + " --existing "
			r.warnf("trigger %s has found %s, and starts runs only for new ones until you choose. "+
				"Run them %s, skip them %s, or deploy with existing=True or existing=False",
				name, t.Existing, r.HowTo(command+"run"), r.HowTo(command+"skip"))
		case t.Unpolled && t.Looked != nil && t.Looked.Error != "":
			r.warnf(
				"the first poll of trigger %s has failed: %s. Whatever arrives until one succeeds counts as existing",
				name, t.Looked.Error)
		case t.Unpolled && !existed:
			r.printf("trigger %s has not polled yet. "+
				"Unless it has existing=, what its first poll finds waits for a choice", name)
		}
	}
}

// Expectations warns about each expect= that cannot raise an alert.
func (r Reporter) Expectations(triggers map[string]apitype.Trigger, readAlerts func() ([]apitype.Alert, error)) {
	readAlerts = sync.OnceValues(readAlerts)
	for _, name := range slices.Sorted(maps.Keys(triggers)) {
		t := triggers[name]
		if t.Source.Expect == "" {
			continue
		}
		if t.Source.Expect != "" && t.ExpectedBy == 0 && t.Overdue != "" {
			r.warnf("trigger %s: %s", name, t.Overdue)
		}
		alerts, err := readAlerts()
		if err != nil { // the user may lack the role
			continue
		}
		if !slices.ContainsFunc(alerts, func(alert apitype.Alert) bool {
			return slices.Contains(alert.On, "missed") && (alert.Workflow == nil || *alert.Workflow == name)
		}) {
			r.warnf("trigger %s has expect=, but no alert on 'missed' covers it, so no notification will be sent%s", name, r.AlertHint)
		}
	}
}

// MissingUpstreams warns about each finished() that refers to a nonexistent workflow, for example
// after a rename.
func (r Reporter) MissingUpstreams(triggers map[string]apitype.Trigger, isMissing func(module, target string) bool) {
	for _, name := range slices.Sorted(maps.Keys(triggers)) {
		source := triggers[name].Source
		if source.Kind != "finished" {
			continue
		}
		for _, upstream := range source.What {
			if module, target, _ := strings.Cut(upstream, "/"); isMissing(module, target) {
				r.warnf("trigger %s depends on %s, which does not exist. If it was renamed, update finished(...) now: runs that finish in the meantime will not trigger it", name, upstream)
			}
		}
	}
}
