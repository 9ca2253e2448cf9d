package human

import (
	"fmt"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

// FormatSchedule formats a schedule, such as "0 2 * * * Europe/Berlin" or "every 15m".
func FormatSchedule(s client.Schedule) string {
	if s.Each != nil && s.Each.Schedule != "" {
		return fmt.Sprintf("%s of %s", Count(s.Each.Total, "past time"), s.Each.Schedule)
	}
	if s.Each != nil && s.Each.Periods {
		return Count(s.Each.Total, "period")
	}
	if s.Each != nil {
		return fmt.Sprintf("each %s, %s", s.Each.Argument, Count(s.Each.Total, "value"))
	}
	if s.Cron == nil {
		return "every " + durations.Format(*s.Every) + calendarSuffix(s)
	}
	return *s.Cron + " " + s.Timezone + calendarSuffix(s)
}

func calendarSuffix(s client.Schedule) string {
	switch {
	case s.Calendar == "":
		return ""
	case s.FreeDay == "skip":
		return ", calendar " + s.Calendar
	}
	return ", calendar " + s.Calendar + " (" + s.FreeDay + " non-working days)"
}
