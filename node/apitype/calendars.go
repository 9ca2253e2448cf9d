package apitype

// Calendar says which days are working days. Dates are written as 2027-12-24.
type Calendar struct {
	Country     string   `json:"country"`     // the code of the country, region or market whose public holidays are free; empty for none
	CountryName string   `json:"countryName"` // in English
	Weekend     []string `json:"weekend"`     // mon to sun
	Files       []string `json:"files"`       // the names of the files that were imported
	Until       string   `json:"until"`       // the last day that it knows; empty if it has no end
	Problem     string   `json:"problem"`     // why this node cannot read it; mostly empty
	ChangedAt   int64    `json:"changedAt"`   // ms
	ChangedBy   string   `json:"changedBy"`
	// Days are its holidays and its other exceptions, in the year that was asked for or in the next
	// twelve months.
	Days []CalendarDay `json:"days"`
}

// CalendarDay is a free day or a working day.
type CalendarDay struct {
	Date    string `json:"date"` // in a request also 12-24, for every year
	Name    string `json:"name,omitempty"`
	Working bool   `json:"working,omitempty"` // people work on it; otherwise it is free
	From    string `json:"from,omitempty"`    // in an answer: hand, the name of a file or the code of the country
}

// CalendarImport has the days of a file. They replace those that a file with this name has brought
// before.
type CalendarImport struct {
	File  string        `json:"file"`
	Days  []CalendarDay `json:"days"`
	Until string        `json:"until,omitempty"` // the last day that it covers, at which the calendar ends
}

// CalendarRequest names a calendar.
type CalendarRequest struct {
	Name string `json:"name" check:"text"`
	Idempotent
}

// SetCalendarRequest is the body of POST /api/set_calendar.
type SetCalendarRequest struct {
	Country *string         `json:"country,omitempty"` // whose public holidays are free, for example US or DE-BY; an empty text for none
	Weekend []string        `json:"weekend,omitempty"` // mon to sun, or an empty list for none; at first that of the country, or sat and sun
	Days    []CalendarDay   `json:"days,omitempty"`    // to add
	Forget  []string        `json:"forget,omitempty"`  // dates that were added, or names of imported files
	Import  *CalendarImport `json:"import,omitempty"`
	CalendarRequest
}

// CalendarsQuery is the query of GET /topics/calendars.
type CalendarsQuery struct {
	Year int64 `json:"year,omitempty" range:"2025,2200"` // of the days; the next twelve months if it is left out
	ReadQuery
}
