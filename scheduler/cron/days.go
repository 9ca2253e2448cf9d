package cron

import (
	"fmt"
	"math/bits"
	"strings"
)

// month is a calendar month.
type month struct {
	last         int    // its last day
	firstWeekday int    // weekday of its first day; 0 is Sunday
	working      uint64 // its working days, if needed
}

func (m month) weekday(day int) int { return (m.firstWeekday + day - 1) % 7 }

// workingDay returns a set containing only the working day nearest to day in the same month. Ties
// go to the earlier day.
func (m month) workingDay(day int) uint64 {
	for distance := range m.last {
		for _, d := range [...]int{max(day-distance, 0), day + distance} {
			if m.working>>d&1 == 1 {
				return 1 << d
			}
		}
	}
	return 0
}

// monthDays are the days of the month that an expression allows.
type monthDays struct {
	days              uint64
	nearest           uint64 // `15w`: the working day nearest to the 15th
	last, lastWorking bool   // `l`, `lw`
}

func (d *monthDays) add(f *field, entry string) error {
	day, working := strings.CutSuffix(entry, "w")
	switch {
	case entry == "l":
		d.last = true
	case entry == "lw":
		d.lastWorking = true
	case working:
		n, ok := f.value(day)
		if !ok {
			return f.invalidEntryError(entry)
		}
		d.nearest |= 1 << n
	default:
		return f.add(&d.days, entry)
	}
	return nil
}

func (d *monthDays) countsWorkingDays() bool { return d.nearest != 0 || d.lastWorking }

func (d *monthDays) in(m month) uint64 {
	all := uint64(1)<<(m.last+1) - 2
	set := d.days & all
	if d.last {
		set |= 1 << m.last
	}
	if d.lastWorking {
		set |= m.workingDay(m.last)
	}
	for rest := d.nearest & all; rest != 0; rest &= rest - 1 {
		set |= m.workingDay(bits.TrailingZeros64(rest))
	}
	return set
}

// weekDays are the days of the week that an expression allows. 0 is Sunday.
type weekDays struct {
	days uint64
	nth  [5]uint64 // `mon#2`: nth[1] holds the second occurrences in a month
	last uint64    // `5l`: the last occurrence
}

func (d *weekDays) add(f *field, entry string) error {
	day, nth, numbered := strings.Cut(entry, "#")
	day, last := strings.CutSuffix(day, "l")
	n, ok := f.value(day)
	switch {
	case !numbered && !last:
		err := f.add(&d.days, entry)
		d.days |= d.days >> 7 & 1 // both 0 and 7 mean Sunday
		return err
	case !ok:
		return f.invalidEntryError(entry)
	case last && !numbered:
		d.last |= 1 << (n % 7)
	case !last && len(nth) == 1 && '1' <= nth[0] && nth[0] <= '5':
		d.nth[nth[0]-'1'] |= 1 << (n % 7)
	default:
		return fmt.Errorf("%q requires a number from 1 to 5 after the #", entry)
	}
	return nil
}

func (d *weekDays) in(m month) (set uint64) {
	for day := 1; day <= m.last; day++ {
		allowed := d.days | d.nth[(day-1)/7]
		if day+7 > m.last {
			allowed |= d.last
		}
		set |= allowed >> m.weekday(day) & 1 << day
	}
	return set
}
