package state

import "iter"

// Calendar says which days are working days. It belongs to the whole mesh, and schedules name it.
type Calendar struct {
	rowCommon
	Name string `codec:"n"`
	// Country is the code of a place in package holidays, "" for none. Its holidays are not stored: they come with the program.
	Country string `codec:"c,omitempty"`
	// Weekend are the days of the week that are free, 0 = Sunday. They count if OwnWeekend is set; otherwise those of the country do.
	Weekend    []int `codec:"w,omitempty"`
	OwnWeekend bool  `codec:"o,omitempty"`
	// Days were given by hand, and Imports are those of files. Both are sorted.
	Days    []CalendarDay    `codec:"d,omitempty"`
	Imports []CalendarImport `codec:"i,omitempty"`
	// At is the log time of the latest change, milliseconds. By is the name of the person, "" if the client had none.
	At int64  `codec:"t"`
	By string `codec:"b,omitempty"`
}

// CalendarDay is a free day or a working day, whatever the weekend and the country say.
type CalendarDay struct {
	// Date is 2027-12-24, or 12-24 for every year.
	Date    string `codec:"d"`
	Name    string `codec:"n,omitempty"`
	Working bool   `codec:"w,omitempty"`
}

// CalendarImport has the days of one file.
type CalendarImport struct {
	File string        `codec:"f"`
	Days []CalendarDay `codec:"d,omitempty"`
	// Until is the last date that the file covers or up to which its repeats were written out; "" = no end.
	Until string `codec:"u,omitempty"`
}

func (*Calendar) table() Table  { return TableCalendars }
func (c *Calendar) key() string { return c.Name }

// Calendar reads one, nil when there is none.
func (v *View) Calendar(name string) *Calendar { return one[*Calendar](v, TableCalendars, "id", name) }

// Calendars walks all of them by name.
func (v *View) Calendars() iter.Seq[*Calendar] {
	return walk[*Calendar](v, TableCalendars, "id", "", "")
}
