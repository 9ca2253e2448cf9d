package clitest

import (
	"net/http"
	"strings"
)

const fakeCalendars = `{
"bank": {"country":"DE","countryName":"Germany","weekend":["sat","sun"],"files":["closed.ics"],"until":"2040-12-31","problem":"","changedAt":1795417523552,"changedBy":"ann",
	"days":[{"date":"2026-12-19","working":true,"from":"hand"},{"date":"2026-12-24","name":"Christmas Eve","from":"closed.ics"},{"date":"2026-12-25","name":"Christmas Day","from":"DE"}]},
"shop": {"country":"","countryName":"","weekend":[],"files":[],"until":"","problem":"","changedAt":1795417523552,"changedBy":"","days":[]}}`

// calendarRoutes serves calendars. The calendar "bank" is used by a schedule, and the project
// "empty" has no calendars.
func (n *FakeNode) calendarRoutes(mux *http.ServeMux, staticHandler func(string) http.HandlerFunc) {
	mux.HandleFunc("GET /topics/calendars", func(w http.ResponseWriter, r *http.Request) {
		doc := fakeCalendars
		if year := r.URL.Query().Get("year"); year != "" {
			doc = strings.ReplaceAll(doc, "2026-", year+"-")
		}
		if r.Header.Get("X-Project") == "empty" {
			doc = "{}"
		}
		staticHandler(doc)(w, r)
	})
	mux.HandleFunc("POST /api/set_calendar", n.recordChange)
	mux.HandleFunc("POST /api/delete_calendar", n.namedChangeHandler(func(w http.ResponseWriter, r namedRequest) {
		switch r.Name {
		case "shop":
			w.WriteHeader(http.StatusNoContent)
		case "bank":
			Refuse(w, 400, `{"error":"bad_request","message":"calendar bank is in use: schedule nightly in workspace default uses it","hint":"first change or delete the schedules that use it"}`)
		default:
			Refuse(w, 404, `{"error":"not_found","message":"calendar `+r.Name+`","hint":"'coflux calendars' lists the existing calendars"}`)
		}
	}))
}
