// Package automation has the handlers for schedules, calendars, triggers, webhooks and alerts.
package automation
