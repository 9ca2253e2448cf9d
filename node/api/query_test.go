package api_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// Some routes document only part of the query type that they parse. The shared parameters must have
// the same type, range and default in both.
func TestPartialQueriesMatch(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		documented, parsed any
		shared             []string
	}{
		{apitype.CostsQuery{}, apitype.RunFilter{}, []string{"Since", "Until", "Workflow", "Status", "Search"}},
		{apitype.DaysQuery{}, apitype.RunFilter{}, []string{"Workflow"}},
		{apitype.UsualQuery{}, apitype.RunFilter{}, []string{"Workflow"}},
		{apitype.LogTextQuery{}, apitype.LogsQuery{}, []string{"Run", "Execution", "Workspaces", "From"}},
	} {
		for _, name := range tt.shared {
			describe := func(query any) string {
				f, _ := reflect.TypeOf(query).FieldByName(name)
				return fmt.Sprint(jsonName(f), " ", f.Type, " ", f.Tag.Get("range"), " ", f.Tag.Get("default"))
			}
			if got, want := describe(tt.documented), describe(tt.parsed); got != want {
				t.Errorf("%s is %q in %T, but %q in %T", name, got, tt.documented, want, tt.parsed)
			}
		}
	}
}

// Struct tags cannot refer to these constants, so they duplicate their values.
func TestLogsQueryRanges(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]int64{"Last": journal.MaxPage, "Patience": monitoring.SearchTimeout.Milliseconds()} {
		f, _ := reflect.TypeFor[apitype.LogsQuery]().FieldByName(name)
		if got, want := f.Tag.Get("range"), fmt.Sprint("1,", limit); got != want {
			t.Errorf("the range of LogsQuery.%s is %s, want %s", name, got, want)
		}
	}
}

// A refusal names one parameter, even if several are invalid. A route also validates the filter
// parameters that it does not document.
func TestRefusedParameter(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	for target, want := range map[string]string{
		"/api/runs?status=x":                       "workspaceId",
		"/api/runs?workspaceId=W&since=x&status=x": "status",
		"/api/runs?workspaceId=W&before=x&until=x": "until",
		"/api/runs?workspaceId=W&limit=x&before=x": "before",
		"/api/costs?workspaceId=W&before=x":        "before",
		"/api/days?workspaceId=W&days=x&until=x":   "until",
		"/api/usual":                               "workflow",
		"/logs?run=R&from=x&level=x":               "level",
		"/logs?run=R&until=x&last=x":               "last",
		"/logs/text?run=R&patience=x":              "patience",
	} {
		w := apitest.DoRequest(s, "GET", target, "")
		var got struct{ Details map[string]string }
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Details) != 1 || got.Details[want] == "" {
			t.Errorf("%s: got %s, want a refusal of %s", target, w.Body, want)
		}
	}
}
