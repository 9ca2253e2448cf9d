package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// tenantQueue is a workspace whose only session starts runs on request.
type tenantQueue struct {
	*rig.Rig
	workspace string
	names     map[string]string // by execution
}

const tenantSlots = 100

func newTenantQueue(t *testing.T) *tenantQueue {
	q := &tenantQueue{Rig: rig.New(t), names: map[string]string{}}
	q.workspace = q.Workspace()
	q.Session("S1", tenantSlots)
	return q
}

// submit queues a run for each letter, which is its tenant. "-" has none.
func (q *tenantQueue) submit(by *core.Principal, tenants string, changes ...func(*core.SubmitRun)) (id string) {
	for _, name := range strings.Split(tenants, "") {
		q.Now++
		q.Occupy("S1", tenantSlots, 0)
		request := rig.SubmitRun(q.workspace, q.Now)
		request.Tenant = strings.Trim(name, "-")
		for _, change := range changes {
			change(request)
		}
		id = q.OKAs(by, request).ExecutionID
		q.names[id] = name
	}
	return id
}

// start frees slots in each of several batches, and returns the tenants of the runs that start.
func (q *tenantQueue) start(batches, slots int) (tenants string) {
	for range batches {
		q.Now++
		q.Occupy("S1", tenantSlots-slots, 0)
		q.Step()
		for _, event := range q.Last.Events {
			if event.Kind == core.EventAssigned {
				tenants += q.names[event.Execution.String()]
			}
		}
	}
	return tenants
}

func TestTenantsTakeTurns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ submitted, want string }{
		{"aaaaab", "abaaaa"},
		{"aaaabbcc", "abcabcaa"},
		{"----ab", "-a-b--"},
		{"aaaa--", "a-a-aa"},
	} {
		for _, slots := range []int{1, len(c.want)} {
			t.Run(fmt.Sprint(c.submitted, " ", slots), func(t *testing.T) {
				q := newTenantQueue(t)
				q.submit(nil, c.submitted)
				if got := q.start(len(c.want)/slots, slots); got != c.want {
					t.Errorf("started %s, want %s", got, c.want)
				}
			})
		}
	}
}

func TestLateTenantHasNoCredit(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	q.submit(nil, "aaaaaaaa")
	q.start(5, 1)
	q.submit(nil, "bbb")
	if got := q.start(6, 1); got != "ababab" {
		t.Errorf("started %s, want ababab", got)
	}
}

func TestNewTenantsDoNotStarveABacklog(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	q.submit(nil, "aaaaa")
	started := ""
	for _, name := range "bcdefghijklmnopq" {
		q.submit(nil, string(name))
		started += q.start(1, 1)
	}
	if strings.Count(started, "a") < 4 {
		t.Errorf("started %s, want at least four runs of a", started)
	}
}

func TestTenantsDoNotEnlargeTheShareOfTheirToken(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	q.submit(q.Token(nil, core.RoleSubmit, "", query.AllWorkspaces), "abcdef---")
	q.submit(q.Token(nil, core.RoleSubmit, "", query.AllWorkspaces), "zzzzzz")
	if got := q.start(8, 1); strings.Count(got, "z") != 4 {
		t.Errorf("started %s, want four runs of z", got)
	}
}

func TestDelayedRunTakesItsTurnWhenItIsDue(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	q.submit(nil, "bb", func(r *core.SubmitRun) { r.At = q.Now + 1000 })
	q.submit(nil, "aaaaaa")
	q.start(3, 1)
	q.Now += 1000
	if got := q.start(5, 1); got != "ababa" {
		t.Errorf("started %s, want ababa", got)
	}
}

func TestSerialQueueIgnoresTenants(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	q.Write(&state.Workflow{Workspace: q.workspace, Module: "m", Name: "flow", CeleryQueue: "mail"})
	q.submit(nil, "aab") // these have no order, and must not block the queue
	q.OK(&settings.SetLimit{Workspace: q.workspace, Name: query.QueueLimitPrefix + "mail", Most: 1})
	q.submit(nil, "xxxy")
	var order []string
	for range 7 {
		q.start(1, 1)
		for _, e := range slices.Collect(q.Store.View().Assigned("S1")) {
			order = append(order, q.names[e.ID().String()])
			q.Occupy("S1", tenantSlots, 0)
			q.OK(rig.ReportValue("S1", e.ID().String(), "1"))
		}
	}
	got := strings.Join(order, "")
	if len(got) != 7 || strings.NewReplacer("a", "", "b", "").Replace(got) != "xxxy" {
		t.Errorf("started %s, want all runs, and xxxy in that order", got)
	}
}

func TestInvalidTenantIsRefused(t *testing.T) {
	t.Parallel()
	q := newTenantQueue(t)
	for _, tenant := range []string{"a\x00b", " a", "\xff", strings.Repeat("a", 201)} {
		request := rig.SubmitRun(q.workspace, q.Now)
		request.Tenant = tenant
		q.Refused(core.CodeBadRequest, request)
	}
}
