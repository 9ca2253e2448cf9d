package apitype

// Calendar defines which days are working days. Dates are written as 2027-12-24.
type Calendar struct {
	Country     string   `json:"country"`     // code of the country, region or market whose public holidays are days off; empty for none
	CountryName string   `json:"countryName"` // in English
	Weekend     []string `json:"weekend"`     // mon to sun
	Files       []string `json:"files"`       // names of the imported files
	Until       string   `json:"until"`       // last day that the calendar covers; empty if it has no end
	Problem     string   `json:"problem"`     // the error if this node cannot read the calendar; usually empty
	ChangedAt   int64    `json:"changedAt"`   // ms
	ChangedBy   string   `json:"changedBy"`
	// Days lists the holidays and other exceptions in the requested year, or in the next twelve
	// months.
	Days []CalendarDay `json:"days"`
}

// CalendarDay is a day off or a working day.
type CalendarDay struct {
	Date    string `json:"date"` // requests also accept 12-24, for every year
	Name    string `json:"name,omitempty"`
	Working bool   `json:"working,omitempty"` // true for a working day, false for a day off
	From    string `json:"from,omitempty"`    // in responses, the source: hand (added manually), a file name or a country code
}

// CalendarImport holds the days from a file. They replace any days previously imported from a file
// with this name.
type CalendarImport struct {
	File  string        `json:"file"`
	Days  []CalendarDay `json:"days"`
	Until string        `json:"until,omitempty"` // last day that the file covers, on which the calendar ends
}

// CalendarRequest identifies a calendar.
type CalendarRequest struct {
	Name string `json:"name" check:"text"`
	Idempotent
}

// SetCalendarRequest is the body of POST /api/set_calendar.
type SetCalendarRequest struct {
	Country *string         `json:"country,omitempty"` // country whose public holidays are days off, such as US or DE-BY; an empty string for none
	Weekend []string        `json:"weekend,omitempty"` // mon to sun, or an empty list for none; initially the country's weekend, or sat and sun
	Days    []CalendarDay   `json:"days,omitempty"`    // days to add
	Forget  []string        `json:"forget,omitempty"`  // dates or imported files to remove; dates must have been added earlier, and files are given by name
	Import  *CalendarImport `json:"import,omitempty"`
	CalendarRequest
}

// CalendarsQuery is the query of GET /topics/calendars.
type CalendarsQuery struct {
	Year int64 `json:"year,omitempty" range:"2025,2200"` // year of the days to list; defaults to the next twelve months
	ReadQuery
}
