package client

import (
	"context"
	"net/url"
	"strconv"
)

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
	// Days are its holidays and its other exceptions, in the year that was asked for or in the next twelve months.
	Days []CalendarDay `json:"days"`
}

// CalendarDay is a free day or a working day.
type CalendarDay struct {
	Date    string `json:"date"` // in a request also 12-24, for every year
	Name    string `json:"name,omitempty"`
	Working bool   `json:"working,omitempty"` // people work on it; otherwise it is free
	From    string `json:"from,omitempty"`    // in an answer: hand, the name of a file or the code of the country
}

// CalendarImport has the days of a file. They replace those that a file with this name has brought before.
type CalendarImport struct {
	File  string        `json:"file"`
	Days  []CalendarDay `json:"days"`
	Until string        `json:"until,omitempty"` // the last day that it covers, at which the calendar ends
}

// Calendars lists the calendars of the mesh by name, with the days of a year; 0 means the next twelve months.
func (c *Client) Calendars(ctx context.Context, year int) (Document[map[string]Calendar], error) {
	query := url.Values{}
	if year != 0 {
		query.Set("year", strconv.Itoa(year))
	}
	return read[map[string]Calendar](ctx, c, "/topics/calendars", query)
}

// SetCalendar makes or changes a calendar. The changes have their names in the interface: country, weekend, days, forget and import.
func (c *Client) SetCalendar(ctx context.Context, name string, changes map[string]any) error {
	body := map[string]any{"name": name}
	for field, value := range changes {
		body[field] = value
	}
	return c.change(ctx, "/api/set_calendar", body, nil)
}

// DeleteCalendar removes a calendar that no schedule names.
func (c *Client) DeleteCalendar(ctx context.Context, name string) error {
	return c.change(ctx, "/api/delete_calendar", map[string]any{"name": name}, nil)
}
