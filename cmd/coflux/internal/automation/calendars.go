package automation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/holidays"
)

const CalendarsHelp = `
A calendar defines which days are working days. It is shared by the whole mesh, and a schedule
refers to it with --calendar, or with calendar= in code. Settings that you omit are left unchanged.

DAYS is a date (2027-05-14), a day that recurs every year (12-24) or a range of either
(2027-08-02..2027-08-13). It may be followed by = and a name.

  coflux calendars set bank --country DE-HE --free '12-24=Christmas Eve' --free 12-31
  coflux calendars set shop --weekend sun --working 2027-12-19
`

// ListCalendars lists the calendars.
func ListCalendars(ctx context.Context, a *cli.App, _ []string) error {
	doc, err := getCalendars(ctx, a, 0)
	if err != nil {
		return err
	}
	rows := [][]string{{"Name", "Country", "Weekend", "Known until", "Next holiday"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		c := doc.Value[name]
		rows = append(rows, []string{name, cmp.Or(c.Country, "-"), formatWeekend(c), cmp.Or(c.Until, "-"), cmp.Or(c.Problem, nextHoliday(c), "-")})
	}
	return a.PrintList(doc.Raw, rows, "No calendars found. 'coflux calendars set NAME --country CODE' creates one.")
}

func getCalendars(ctx context.Context, a *cli.App, year int) (doc client.Document[map[string]client.Calendar], err error) {
	c, err := a.Client()
	if err != nil {
		return doc, err
	}
	if doc, err = c.Calendars(ctx, year); err != nil {
		return doc, fmt.Errorf("failed to get calendars: %w", err)
	}
	return doc, nil
}

func formatWeekend(c client.Calendar) string { return cmp.Or(strings.Join(c.Weekend, ", "), "none") }

func nextHoliday(c client.Calendar) string {
	for _, day := range c.Days {
		if !day.Working {
			return strings.TrimSpace(day.Date + " " + day.Name)
		}
	}
	return ""
}

// InspectCalendar shows one calendar.
func InspectCalendar(ctx context.Context, a *cli.App, args []string) (err error) {
	year := 0
	if len(args) > 1 {
		if year, err = strconv.Atoi(args[1]); err != nil {
			return fmt.Errorf("%q is not a valid year", args[1])
		}
	}
	doc, err := getCalendars(ctx, a, year)
	if err != nil {
		return err
	}
	c, ok := doc.Value[args[0]]
	if !ok {
		return &client.Error{Status: http.StatusNotFound, Code: client.CodeNotFound, Message: "calendar not found: " + args[0], Hint: "'coflux calendars' lists the existing calendars"}
	}
	if a.JSON() {
		var all map[string]json.RawMessage
		if err := json.Unmarshal(doc.Raw, &all); err != nil {
			return fmt.Errorf("decode the calendars: %w", err)
		}
		return a.PrintJSON(all[args[0]])
	}
	rows := [][]string{{"Country", strings.TrimSpace(c.Country + " " + c.CountryName)}, {"Weekend", formatWeekend(c)}, {"Files", strings.Join(c.Files, ", ")},
		{"Known until", c.Until}, {"Changed by", c.ChangedBy}, {"Problem", c.Problem}}
	if err := a.PrintFields(slices.DeleteFunc(rows, func(row []string) bool { return row[1] == "" })); err != nil {
		return err
	}
	if c.Until != "" && strconv.Itoa(year) > c.Until[:4] {
		a.Logf("warning: the calendar ends on %s, so days in %d are missing", c.Until, year)
	}
	if len(c.Days) == 0 {
		return nil
	}
	fmt.Fprintln(a.Stdout)
	rows = [][]string{{"Date", "Day", "Is", "From", "Name"}}
	for _, day := range c.Days {
		rows = append(rows, []string{day.Date, weekdayName(day), formatDayType(day), day.From, day.Name})
	}
	return a.Table(rows)
}

func weekdayName(day client.CalendarDay) string {
	date, _ := time.Parse(time.DateOnly, day.Date) // the date is always in this format
	return date.Format("Mon")
}

func formatDayType(day client.CalendarDay) string {
	if day.Working {
		return "working"
	}
	return "free"
}

// CalendarsSetOptions implements 'coflux calendars set', which creates or updates a calendar.
type CalendarsSetOptions struct {
	country                              string
	weekend, nonWorking, working, forget []string
	flags                                *pflag.FlagSet
}

func (o *CalendarsSetOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.country, "country", "", "observe the public holidays of this `CODE`, such as US or DE-BY, or none; 'coflux calendars countries' lists the codes")
	f.StringSliceVar(&o.weekend, "weekend", nil, "the non-working `WEEKDAYS`, such as fri,sat, or none; defaults to the country's weekend, or sat,sun")
	f.StringArrayVar(&o.nonWorking, "free", nil, "make these `DAYS` non-working days (repeatable)")
	f.StringArrayVar(&o.working, "working", nil, "make these `DAYS` working days, even on a weekend or a holiday (repeatable)")
	f.StringArrayVar(&o.forget, "forget", nil, "undo --free or --working for these `DAYS`, or undo the import of the file with this name (repeatable)")
}

func (o *CalendarsSetOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	changes := map[string]any{}
	if o.flags.Changed("country") {
		if changes["country"] = o.country; o.country == "none" {
			changes["country"] = ""
		}
	}
	if o.flags.Changed("weekend") {
		changes["weekend"] = slices.DeleteFunc(append([]string{}, o.weekend...), func(day string) bool { return day == "none" })
	}
	var days []client.CalendarDay
	for i, text := range slices.Concat(o.nonWorking, o.working) {
		dateText, name, _ := strings.Cut(text, "=")
		dates, err := ParseDates(dateText)
		if err != nil {
			return err
		}
		for _, date := range dates {
			days = append(days, client.CalendarDay{Date: date, Name: name, Working: i >= len(o.nonWorking)})
		}
	}
	var forget []string
	for _, text := range o.forget {
		dates, err := ParseDates(text)
		if err != nil {
			dates = []string{text} // a file name
		}
		forget = append(forget, dates...)
	}
	changes["days"], changes["forget"] = days, forget
	c, err := setCalendar(ctx, a, args[0], changes)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(c)
	}
	if o.flags.Changed("country") && c.Country != "" {
		if slices.ContainsFunc(holidays.All(), func(p *holidays.Place) bool { return strings.HasPrefix(p.Code, c.Country+"-") }) {
			a.Logf("%s includes only national holidays. 'coflux calendars countries %[1]s' lists its regions, which may have more.", c.Country)
		}
		if !o.flags.Changed("weekend") && !slices.Equal(c.Weekend, []string{"sat", "sun"}) {
			a.Logf("This calendar's weekend is: %s. If you work Monday to Friday, add --weekend sat,sun.", formatWeekend(c))
		}
	}
	_, err = fmt.Fprintf(a.Stdout, "Saved calendar '%s'.%s\n", cli.Printable(args[0]), calendarSummary(c))
	return err
}

// ParseDates expands a day or a range of days. A yearly range may span New Year.
func ParseDates(text string) (dates []string, err error) {
	first, last, _ := strings.Cut(strings.TrimSpace(text), "..")
	layout, year := time.DateOnly, ""
	if strings.Count(first, "-") == 1 {
		layout, year = "01-02", "2028-" // a leap year
	}
	from, err := time.Parse("2006-1-2", year+first)
	to, err2 := time.Parse("2006-1-2", year+cmp.Or(last, first))
	if year != "" && to.Before(from) {
		to = to.AddDate(1, 0, 0)
	}
	if err != nil || err2 != nil || to.Before(from) || to.After(from.AddDate(1, 0, 0)) {
		return nil, fmt.Errorf("%q is not a valid day: use 2027-05-14, 12-24 for every year, or a range of at most a year such as 2027-08-02..2027-08-13", text)
	}
	for day := from; !day.After(to); day = day.AddDate(0, 0, 1) {
		dates = append(dates, day.Format(layout))
	}
	return dates, nil
}

// setCalendar applies changes to a calendar and returns the updated calendar.
func setCalendar(ctx context.Context, a *cli.App, name string, changes map[string]any) (client.Calendar, error) {
	c, err := a.Client()
	if err != nil {
		return client.Calendar{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	existing, err := c.Calendars(ctx, 0)
	if err == nil {
		err = c.SetCalendar(ctx, name, changes)
	}
	if err != nil {
		return client.Calendar{}, err
	}
	if _, exists := existing.Value[name]; !exists && len(existing.Value) > 0 { // the name may be misspelled
		a.Logf("%s is a new calendar, in addition to %s.", name, strings.Join(slices.Sorted(maps.Keys(existing.Value)), ", "))
	}
	doc, err := c.Calendars(ctx, 0)
	if err != nil {
		return client.Calendar{}, fmt.Errorf("calendar %s was saved, but cannot be read: %w", name, err)
	}
	return doc.Value[name], nil
}

// calendarSummary describes the calendar's next holiday and end date. Each sentence is preceded by
// a space.
func calendarSummary(c client.Calendar) (text string) {
	if next := nextHoliday(c); next != "" {
		text += " Its next holiday is " + cli.Printable(next) + "."
	}
	if c.Until != "" {
		text += " It covers dates through " + c.Until + "."
	}
	return text
}

// DeleteCalendar removes a calendar.
func DeleteCalendar(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.DeleteCalendar(ctx, args[0]); err != nil {
		return err
	}
	return a.Report(map[string]string{"name": args[0]}, "Deleted calendar '%s'.\n", cli.Printable(args[0]))
}

// ListCountries lists the countries and regions that have built-in holidays.
func ListCountries(_ context.Context, a *cli.App, args []string) (err error) {
	var country *holidays.Place
	if len(args) > 0 {
		if country, err = holidays.Find(args[0]); err != nil {
			return err
		}
	}
	rows, doc := [][]string{{"Code", "Known until", "Name"}}, map[string]map[string]string{}
	for _, p := range holidays.All() {
		if p == country || p.Country() == country {
			rows, doc[p.Code] = append(rows, []string{p.Code, p.Until, p.Name}), map[string]string{"name": p.Name, "until": p.Until}
		}
	}
	if a.JSON() {
		return a.PrintJSONValue(doc)
	}
	return a.Table(rows)
}
