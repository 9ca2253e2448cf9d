package cron

import (
	"time"

	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// LocalClock returns what a clock in a zone shows at a time, as a time in UTC. An unknown zone counts
// as UTC.
func LocalClock(at int64, zone string) time.Time {
	loc, err := timezones.Load(zone)
	if err != nil {
		loc = time.UTC
	}
	_, offset := time.UnixMilli(at).In(loc).Zone()
	return time.UnixMilli(at + int64(offset)*1000).UTC()
}

// StartOfDate returns when the date that a time has in UTC begins in the timetable's zone.
func (t *Timetable) StartOfDate(date int64) int64 {
	year, month, day := time.UnixMilli(date).UTC().Date()
	return time.Date(year, month, day, 0, 0, 0, 0, t.loc).UnixMilli()
}
