// Package automation has the commands for schedules, calendars, triggers, webhooks and alerts.
package automation
