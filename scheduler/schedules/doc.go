// Package schedules starts runs at set times. It includes calendars and backfills.
package schedules
