package ics

import (
	"slices"
	"strings"
	"time"
)

// series holds the events that share a UID.
type series struct {
	// masters has one event, unless the exporting program gave several the same UID and SEQUENCE.
	masters []*event
	// overrides replace the occurrence that their RECURRENCE-ID names.
	overrides []*event
}

// group groups events into series, in file order.
func group(events []*event) (all []*series) {
	byUID := map[string]*series{}
	for _, e := range events {
		s := byUID[e.uid]
		if s == nil || e.uid == "" {
			s = &series{}
			byUID[e.uid], all = s, append(all, s)
		}
		switch {
		case e.value("RECURRENCE-ID") != "":
			s.overrides = append(s.overrides, e)
		case len(s.masters) == 0 || e.sequence > s.masters[0].sequence:
			s.masters = []*event{e}
		case e.sequence == s.masters[0].sequence:
			s.masters = append(s.masters, e)
		}
	}
	return all
}

// override is the latest version of a changed occurrence. Its own recurrence rules are ignored:
// some programs copy them from the series.
type override struct {
	occurrence
	// replaces is the original day. With RANGE=THISANDFUTURE, the later occurrences change as well.
	replaces  time.Time
	andFuture bool
}

// latestOverrides returns the overrides in the order of the days that they replace.
func (s *series) latestOverrides() (all []override, err error) {
	for _, e := range s.overrides {
		id, ok := e.stamp("RECURRENCE-ID")
		if !ok {
			return nil, e.errorf("overrides an invalid date: %q", e.value("RECURRENCE-ID"))
		}
		o := override{occurrence: occurrence{event: e}, replaces: e.startOfDay(id), andFuture: strings.EqualFold(parameter(e.GetProperty("RECURRENCE-ID"), "RANGE"), "THISANDFUTURE")}
		if len(s.masters) > 0 {
			o.replaces = s.masters[0].startOfDay(id)
		}
		if o.first = o.replaces; !e.cancelled {
			if o.occurrence, err = e.first(); err != nil {
				return nil, err
			}
		}
		if i := slices.IndexFunc(all, func(other override) bool { return other.replaces.Equal(o.replaces) }); i < 0 {
			all = append(all, o)
		} else if e.sequence >= all[i].sequence {
			all[i] = o
		}
	}
	slices.SortFunc(all, func(a, b override) int { return a.replaces.Compare(b.replaces) })
	return all, nil
}

// occurrences returns the occurrences that are not cancelled, at least up to until.
func (s *series) occurrences(until time.Time) (all []occurrence, err error) {
	overrides, err := s.latestOverrides()
	if err != nil {
		return nil, err
	}
	horizon := until
	for _, o := range overrides {
		if moved := until.AddDate(0, 0, daysBetween(o.first, o.replaces)); o.andFuture && moved.After(horizon) {
			horizon = moved // later occurrences are moved into the range
		}
	}
	for _, master := range s.masters {
		if master.cancelled {
			continue
		}
		originals, err := master.occurrences(horizon)
		if err != nil {
			return nil, err
		}
		excluded, _ := master.excluded(horizon) // occurrences has already validated the dates
		overrides = slices.DeleteFunc(overrides, func(o override) bool {
			// A newer version of the series may have dropped the occurrence. An override that has
			// no rule of its own is kept unless the occurrence is explicitly excluded.
			inSeries := o.replaces.After(horizon) || slices.ContainsFunc(originals, func(original occurrence) bool { return original.first.Equal(o.replaces) })
			return o.sequence < master.sequence && !inSeries && (excluded[o.replaces] || o.value("RRULE") != "")
		})
		for _, original := range originals {
			if o, ok := applyOverrides(original, overrides); ok {
				all = append(all, o)
			}
		}
	}
	for _, o := range overrides {
		all = append(all, o.occurrence)
	}
	return slices.DeleteFunc(all, func(o occurrence) bool { return o.cancelled }), nil
}

// applyOverrides returns original as modified by overrides. ok is false if an override replaces it.
func applyOverrides(original occurrence, overrides []override) (_ occurrence, ok bool) {
	result := original
	for _, o := range overrides {
		if o.replaces.Equal(original.first) {
			return occurrence{}, false
		}
		if o.andFuture && o.replaces.Before(original.first) {
			result = occurrence{o.event, original.first.AddDate(0, 0, daysBetween(o.replaces, o.first)), o.days, original.unbounded}
		}
	}
	return result, true
}
