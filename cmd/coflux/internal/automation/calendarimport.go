package automation

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/ics"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

const CalendarImportHelp = `
Imports a file as exported by Outlook, Google Calendar or Apple Calendar. Each all-day event becomes
a non-working day. Multi-day and recurring events are expanded for 15 years, starting with this
year. The calendar is created if it does not exist. The command lists the imported days.

A public holiday file covers only a few years, and often includes observances such as Valentine's
Day, which are working days:

  coflux calendars import bank holidays.ics --skip-observances --until 2028

Importing a file with the same name again replaces the days from the previous import.
`

// importedYears is the number of years after the current one for which recurring events are
// expanded.
const importedYears = 15

// CalendarsImportOptions implements 'coflux calendars import', which reads the days of a calendar
// from a file.
type CalendarsImportOptions struct {
	working, skipObservances bool
	until                    string
}

func (o *CalendarsImportOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.working, "as-working", false, "import the days as working days instead of non-working days")
	f.BoolVar(&o.skipObservances, "skip-observances", false, "skip events that the file marks as observances")
	f.StringVar(&o.until, "until", "", "the last `DATE` or year that the file covers; the calendar ends there, and its schedules then pause instead of guessing")
}

// dates returns the first and the last day to import.
func (o *CalendarsImportOptions) dates(now time.Time) (from, until time.Time, err error) {
	from = time.Date(now.Year(), time.January, 1, 0, 0, 0, 0, time.UTC)
	limit := from.AddDate(importedYears+1, 0, -1)
	if o.until == "" {
		return from, limit, nil
	}
	if until, err = time.Parse("2006-1-2", o.until); err != nil {
		until, err = time.Parse(time.DateOnly, o.until+"-12-31")
	}
	if err != nil || until.Format(time.DateOnly) < now.Format(time.DateOnly) || until.After(limit) {
		return from, until, fmt.Errorf("--until must be a date or a year between today and %s, not %q", limit.Format(time.DateOnly), o.until)
	}
	return from, until, nil
}

// importedDay is a day in the JSON output of an import.
type importedDay struct {
	client.CalendarDay
	Kind string `json:"kind,omitempty"`
}

func (o *CalendarsImportOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	name, path := args[0], args[1]
	from, until, err := o.dates(time.Now())
	if err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	parsed, err := ics.Read(text, from, until)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(parsed.Timed) > 0 {
		a.Logf("warning: skipped events that are not all-day events: %d, the first is %q", len(parsed.Timed), parsed.Timed[0])
	}
	file := client.CalendarImport{File: filepath.Base(path)}
	if parsed.Truncated || o.until != "" {
		file.Until = until.Format(time.DateOnly)
	}
	var imported []importedDay
	for _, day := range parsed.Days {
		day.Name = truncate.FitRunes(day.Name, 100, "...")
		if !o.skipObservances || day.Kind != ics.Observance {
			d := client.CalendarDay{Date: day.Date, Name: day.Name, Working: o.working}
			file.Days, imported = append(file.Days, d), append(imported, importedDay{d, day.Kind.String()})
		}
	}
	switch {
	case len(imported) > 0:
	case len(parsed.Days) > 0:
		return fmt.Errorf("%s has only observances, so nothing was imported", path)
	case o.until != "":
		return fmt.Errorf("%s has no all-day events from %d to %s, so nothing was imported", path, from.Year(), file.Until)
	default:
		return fmt.Errorf("%s has no all-day events in %d or later, so nothing was imported", path, from.Year())
	}
	calendar, err := setCalendar(ctx, a, name, map[string]any{"import": file})
	if err != nil {
		return err
	}
	defer func() { // warn after the list, which may be long
		o.warn(a, name, parsed)
		if last := imported[len(imported)-1].Date; calendar.Until != "" && calendar.Until < last {
			a.Logf("warning: the calendar still ends on %s, the end date of its country's data or of another file. If this file extends an earlier file, reimport the earlier file without --until", calendar.Until)
		}
	}()
	if a.JSON() {
		return a.PrintJSONValue(struct {
			client.Calendar
			Imported []importedDay `json:"imported"`
		}{calendar, imported})
	}
	if err := a.Table(importedRows(imported)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Stdout, "\nImported the days from %s to %s into calendar '%s', %d in total.%s\n",
		imported[0].Date, imported[len(imported)-1].Date, cli.Printable(name), len(imported), calendarSummary(calendar))
	return err
}

func importedRows(days []importedDay) [][]string {
	rows := [][]string{{"Date", "Day", "Is", "Kind", "Name"}}
	for _, day := range days {
		rows = append(rows, []string{day.Date, weekdayName(day.CalendarDay), formatDayType(day.CalendarDay), cmp.Or(day.Kind, "-"), day.Name})
	}
	return rows
}

// warn warns about imported days that may not be intended as non-working days, and about the file's
// apparent end date.
func (o *CalendarsImportOptions) warn(a *cli.App, name string, parsed ics.Result) {
	filterByKind := func(kind ics.Kind) []ics.Day {
		return slices.DeleteFunc(slices.Clone(parsed.Days), func(day ics.Day) bool { return day.Kind != kind })
	}
	switch days := filterByKind(ics.Observance); {
	case o.skipObservances && len(days) == 0:
		a.Logf("warning: the file does not mark any day as an observance, so none was skipped: check the list")
	case o.skipObservances:
		a.Logf("Skipped %s, such as %s %q.", human.Count(len(days), "observance"), days[0].Date, days[0].Name)
	case len(days) > 0 && !o.working:
		a.Logf("warning: marked %s as non-working, such as %s %q. These are usually working days: to skip them, import the file again with --skip-observances",
			human.Count(len(days), "observance"), days[0].Date, days[0].Name)
	}
	if days := filterByKind(ics.Regional); len(days) > 0 && !o.working {
		a.Logf("warning: marked %s as non-working, such as %s %q. For holidays of other regions, use 'coflux calendars set %s --working DATE', or use --country with your region instead of the file",
			human.Count(len(days), "regional holiday"), days[0].Date, days[0].Name, cli.Printable(name))
	}
	if parsed.Last == "" {
		return
	}
	last, year := "the file's last date is "+parsed.Last, parsed.Last[:len("2006")]
	if parsed.Last < parsed.Days[len(parsed.Days)-1].Date {
		last = "apart from recurring events, " + last
	}
	if o.until == "" {
		a.Logf("warning: %s, and schedules treat later holidays as working days. To make them pause and alert instead, import the file again with --until and the last date "+
			"that the file covers completely, such as %s", last, coveredUntil(parsed.Last))
	} else if o.until[:len(year)] > year {
		a.Logf("warning: %s, so it may be missing days before %s", last, o.until)
	}
}

// coveredUntil suggests a value for --until: the year if the file's last date is in December, and
// otherwise that date, because the file does not cover the rest of the year.
func coveredUntil(last string) string {
	if year, day, _ := strings.Cut(last, "-"); day >= "12-01" {
		return year
	}
	return last
}
