package scheduler_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/since"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func TestNewFieldsHaveTags(t *testing.T) {
	t.Parallel()
	requests := map[string]reflect.Type{}
	for _, k := range scheduler.Kinds {
		requests[k.Name] = reflect.TypeOf(k.NewRequest()).Elem()
	}
	since.Check(t, requests, state.Supported.Schemas)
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
