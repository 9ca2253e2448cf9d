package schedules

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// SetSchedule creates a schedule, or replaces its whole plan. An existing schedule keeps its pause
// and its history, and is not written if its plan is the same.
type SetSchedule struct {
	RequestID, Workspace, Name string // as in PutSchedule
	Plan                       state.Plan
	Paused                     bool // a new schedule starts out paused
}

// SetResponse is the response to SetSchedule.
type SetResponse struct {
	WorkspaceID string `codec:"w,omitempty"`
	// ScheduleChange is created, updated or unchanged.
	ScheduleChange string `codec:"sch,omitempty"`
}

func (r *SetSchedule) Decide(d *core.Decision) (SetResponse, error) {
	change, err := d.PreviousResponse(r.RequestID)
	if change == "" && err == nil {
		if change, err = r.apply(d); err == nil {
			d.StoreResponse(r.RequestID, change)
		}
	}
	if err != nil {
		return SetResponse{}, err
	}
	return SetResponse{WorkspaceID: r.Workspace, ScheduleChange: change}, nil
}

func (r *SetSchedule) apply(d *core.Decision) (change string, err error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return "", err
	}
	old, plan := d.Schedule(r.Workspace, r.Name), r.Plan
	nameArguments(d, r.Workspace, &plan)
	switch {
	case old == nil || old.Removed:
		_, err := (&PutSchedule{Workspace: r.Workspace, Name: r.Name, Create: true, Plan: plan, Paused: r.Paused}).Decide(d)
		return "created", err
	case old.Declared:
		return "", declaredInCodeError(old, "change it there")
	case old.Plan.Each != nil:
		return "", &core.Error{Code: core.CodeBadRequest, Message: r.Name + " is the name of a backfill", Hint: "choose another name, or delete the backfill first"}
	case SamePlan(old.Plan, plan):
		return "unchanged", nil
	}
	s := *old
	s.Plan = plan
	return "updated", savePlan(d, &s, old)
}

// SamePlan reports whether two plans, which are not backfills, start the same runs at the same times.
func SamePlan(a, b state.Plan) bool {
	return a.Module == b.Module && a.Target == b.Target && sameTiming(a, b) && sameArguments(a, b) && a.ByName == b.ByName && slices.Equal(a.Parameters, b.Parameters) &&
		cmp.Or(a.Overlap, state.OverlapSkip) == cmp.Or(b.Overlap, state.OverlapSkip) && a.CatchUp == b.CatchUp && a.Jitter == b.Jitter &&
		a.Requires.Canonical() == b.Requires.Canonical() && reflect.DeepEqual(a.Priority, b.Priority) && maps.Equal(a.Labels, b.Labels)
}

func sameTiming(a, b state.Plan) bool { return timingKey(a) == timingKey(b) }

func sameArguments(a, b state.Plan) bool {
	return slices.EqualFunc(a.Arguments, b.Arguments, func(a, b state.Value) bool { return argumentKey(a) == argumentKey(b) })
}

// timingKey identifies the due times of a plan. Names of schedules are derived from it, and from
// argumentKey, so neither may change.
func timingKey(p state.Plan) string {
	return fmt.Sprintf("%q %d %q %q %q", p.Cron, p.Every, cmp.Or(p.Zone, "UTC"), p.Calendar, p.FreeDay)
}

// argumentKey identifies an argument of a schedule.
func argumentKey(v state.Value) string { return v.BlobKey + string(v.Data) + FilesKey(v) }

// FilesKey identifies the files in an argument of a schedule. It is "" if there are none.
func FilesKey(v state.Value) string {
	var key strings.Builder
	for _, file := range v.References {
		key.WriteString(" " + file.ID)
	}
	return key.String()
}
