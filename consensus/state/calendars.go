package state

import "iter"

// Calendar defines which days are working days. It is mesh-wide, and schedules refer to it by name.
type Calendar struct {
	rowCommon
	Name string `codec:"n"`
	// Country is the code of a region in package holidays, or "" for none. Its holidays are not
	// stored, but built into the program.
	Country string `codec:"c,omitempty"`
	// Weekend lists the non-working days of the week; 0 = Sunday. It applies if CustomWeekend is
	// set; otherwise the country's weekend applies.
	Weekend       []int `codec:"w,omitempty"`
	CustomWeekend bool  `codec:"o,omitempty"`
	// Days were entered manually, and Imports were read from files. Both are sorted.
	Days    []CalendarDay    `codec:"d,omitempty"`
	Imports []CalendarImport `codec:"i,omitempty"`
	// At is the log time of the latest change, in milliseconds. By is the name of the user, or ""
	// if the client had no name.
	At int64  `codec:"t"`
	By string `codec:"b,omitempty"`
}

// CalendarDay is a day off or a working day that overrides the weekend and the country's holidays.
type CalendarDay struct {
	// Date is 2027-12-24, or 12-24 for every year.
	Date    string `codec:"d"`
	Name    string `codec:"n,omitempty"`
	Working bool   `codec:"w,omitempty"`
}

// CalendarImport holds the days imported from one file.
type CalendarImport struct {
	File string        `codec:"f"`
	Days []CalendarDay `codec:"d,omitempty"`
	// Until is the last date that the file covers, or up to which its recurrences were expanded; ""
	// = no end.
	Until string `codec:"u,omitempty"`
}

func (*Calendar) table() Table  { return TableCalendars }
func (c *Calendar) key() string { return c.Name }

// Calendar returns the named calendar, or nil if there is none.
func (v *View) Calendar(name string) *Calendar {
	return getRow[*Calendar](v, TableCalendars, "id", name)
}

// Calendars walks all calendars by name.
func (v *View) Calendars() iter.Seq[*Calendar] {
	return walk[*Calendar](v, TableCalendars, "id", "", "")
}
