package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/ics"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const calendarImportHelp = `
Each all-day event of the file becomes a free day, as Outlook, Google Calendar and Apple Calendar export them. Events of several days and repeats are
written out, from this year on for 15 years. The calendar is made if it does not exist.

If you import a file with the same name again, its days replace those that it had before.
`

// importedYears is for how many years after this one repeats are written out.
const importedYears = 15

// calendarsImportOptions read the days of a calendar from a file.
type calendarsImportOptions struct{ working bool }

func (o *calendarsImportOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.working, "as-working", false, "make the days of the file working days instead of free days")
}

func (o *calendarsImportOptions) run(ctx context.Context, a *app, args []string) error {
	text, err := os.ReadFile(args[1])
	if err != nil {
		return err
	}
	year := time.Now().Year()
	from, until := time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC), time.Date(year+importedYears, time.December, 31, 0, 0, 0, 0, time.UTC)
	found, err := ics.Read(text, from, until)
	if err != nil {
		return fmt.Errorf("%s: %w", args[1], err)
	}
	if len(found.Timed) > 0 {
		a.say("warning: events that do not last whole days are left out: %d, the first one is %q", len(found.Timed), found.Timed[0])
	}
	if len(found.Days) == 0 {
		return fmt.Errorf("%s has no all-day events in %d or later, so nothing was imported", args[1], year)
	}
	file := client.CalendarImport{File: filepath.Base(args[1])}
	if found.Cut {
		file.Until = until.Format(time.DateOnly)
	}
	for _, day := range found.Days {
		if letters := []rune(day.Name); len(letters) > 100 {
			day.Name = string(letters[:97]) + "..."
		}
		file.Days = append(file.Days, client.CalendarDay{Date: day.Date, Name: day.Name, Working: o.working})
	}
	did := fmt.Sprintf("Imported the days from %s to %s into calendar '%s', %d in all.", file.Days[0].Date, file.Days[len(file.Days)-1].Date, printable(args[0]), len(file.Days))
	return setCalendar(ctx, a, args[0], map[string]any{"import": file}, did)
}
