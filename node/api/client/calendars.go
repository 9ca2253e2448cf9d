package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Calendars lists the calendars of the mesh by name, with their days in the given year. A year of 0
// means the next twelve months.
func (c *Client) Calendars(ctx context.Context, year int) (Document[map[string]Calendar], error) {
	return read[map[string]Calendar](ctx, c, "/topics/calendars", apitype.CalendarsQuery{Year: int64(year)})
}

// SetCalendar creates or updates a calendar. The keys of changes are the API field names: country,
// weekend, days, forget and import.
func (c *Client) SetCalendar(ctx context.Context, name string, changes map[string]any) error {
	return c.change(ctx, "/api/set_calendar", mergedRequest{apitype.CalendarRequest{Name: name}, changes}, nil)
}

// DeleteCalendar deletes a calendar that no schedule uses.
func (c *Client) DeleteCalendar(ctx context.Context, name string) error {
	return c.change(ctx, "/api/delete_calendar", apitype.CalendarRequest{Name: name}, nil)
}
