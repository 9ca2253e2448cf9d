package scheduler_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// ignorableFields lists the unreleased fields, as "request Field", that older leaders may ignore,
// and the consequence when they do.
var ignorableFields = map[string]string{
	"add_dependency Waived":  "nothing, because such a leader checks no commit",
	"deploy MovesStarted":    "nothing, because such a leader records no bad version",
	"deploy Digests":         "nothing, because such a leader records no bad version, of which the rollback warns",
	"rerun_step RepeatSteps": "nothing, because such a leader refuses the ID of a rollback",
	"report_result Inputs":   "the result is cached without its inputs, as in that version",
	"report_result Reused":   "nothing, because it is sent only if every node supports it",
	"read_variable Prepare":  "the state is committed without a wait for tasks, as in that version",

	"save_checkpoints Offers": "the response has no offers, so the leader matches each call",

	"fail_deadlocked Execution": "none: only the leader makes this request",
	"fail_deadlocked Limit":     "none: only the leader makes this request",
	"fail_deadlocked Holder":    "none: only the leader makes this request",
}

// testdata/fields.baseline lists the fields of all requests as of the released schema. A later
// field needs a row with a higher number in state.Introduced, unless it is listed in
// ignorableFields.
func TestNewFieldsAreIntroduced(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("testdata", "fields.baseline"))
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Split(string(text), "\n")
	for _, k := range scheduler.Kinds {
		isNewRequest := !slices.ContainsFunc(known, func(line string) bool { return strings.HasPrefix(line, k.Name+" ") })
		for _, f := range reflect.VisibleFields(reflect.TypeOf(k.NewRequest()).Elem()) {
			name := k.Name + " " + f.Name
			introduced := func(f state.Format) bool {
				return f.Schema > state.Baseline && f.Request == k.Name && (f.Field == "" || k.Name+" "+f.Field == name)
			}
			isKnown := slices.Contains(known, name) || ignorableFields[name] != ""
			if f.Anonymous || !f.IsExported() || isKnown || slices.ContainsFunc(state.Introduced, introduced) {
				continue
			}
			if isNewRequest {
				t.Errorf("request %s is not in a released schema. %s", k.Name, missingRow(k.Name, ""))
				break
			}
			t.Errorf("%s is not in a released schema. %s\n"+
				"If older leaders may ignore the field, add this to ignorableFields in scheduler/introduced_test.go instead:\n\t%[1]q: \"THE CONSEQUENCE\",",
				name, missingRow(k.Name, f.Name))
		}
	}
}

// missingRow returns the instruction to add a request, or one of its fields, to state.Introduced.
func missingRow(request, field string) string {
	schema := state.Baseline + 1
	release := cmp.Or(state.Introduced.Release(schema), "NEXT VERSION")
	row := fmt.Sprintf("Schema: %d, Release: %q, Feature: %q, Request: %q", schema, release, cmp.Or(field, request), request)
	if field != "" {
		row += fmt.Sprintf(", Field: %q", field)
	}
	return "Add this row to Introduced in consensus/state/schema.go, and word its Feature for users:\n\t{" + row + "},"
}

func TestMissingCalendarIsReported(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
	plan := state.Plan{Cron: "0 6 * * *", Calendar: "bank"}
	r.Refused(core.CodeNotFound, &schedules.PutSchedule{Workspace: w, Name: "s", Plan: plan, Given: []string{"Calendar"}})
	register := &deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Schedule: &plan}}}}}
	r.OK(register)
	blockedReason := func() string { return schedules.BlockedReason(r.Store.View(), r.Store.View().Schedule(w, "m/flow")) }
	r.AdvanceTo("2 12:00:00")
	if r.WantDays(w, "m/flow", ""); !strings.Contains(blockedReason(), "calendar bank") {
		t.Error(blockedReason())
	}
	r.OK(&schedules.SetCalendar{Name: "bank"})
	if r.WantDays(w, "m/flow", "next 5"); blockedReason() != "" {
		t.Error(blockedReason())
	}
	r.Refused(core.CodeBadRequest, &schedules.DeleteCalendar{Name: "bank"})
	r.OK(&deployments.ArchiveModule{Workspace: w, Module: "m"})
	r.OK(&schedules.DeleteCalendar{Name: "bank"})
}
