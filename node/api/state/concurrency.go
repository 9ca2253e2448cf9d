package state

import (
	"cmp"
	"math"
	"net/http"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

func Concurrency(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]*apitype.Limit, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	return NewLimitsDoc(snap.View, id), nil
}

// MaxLimitNames is the length of the list beyond which queued executions add no names to it.
const MaxLimitNames = 10_000

func NewLimitsDoc(v *state.View, workspace string) map[string]*apitype.Limit {
	doc, limits := map[string]*apitype.Limit{}, placement.NewLimits(v, v.Time())
	entryFor := func(name string) *apitype.Limit {
		if doc[name] == nil {
			doc[name] = &apitype.Limit{Declared: []apitype.DeclaredLimit{}, Running: []apitype.RunningLimit{}}
			bound := limits.Bound(workspace, name)
			doc[name].Limit, doc[name].Rate = LimitOrNil(bound.MaxConcurrency), apitype.OrNil(core.FormatRate(bound.Rate))
		}
		return doc[name]
	}
	for c, declared := range limits.Targets() {
		for _, l := range declared {
			if c.Workspace == workspace {
				d := entryFor(l.Name)
				entry := apitype.DeclaredLimit{Module: c.Module, Target: c.Target, Limit: LimitOrNil(query.DeclaredConcurrency(l)), Rate: apitype.OrNil(core.FormatRate(l.Rate))}
				if !slices.ContainsFunc(d.Declared, func(other apitype.DeclaredLimit) bool { return reflect.DeepEqual(entry, other) }) { // another version may declare the same limit
					d.Declared = append(d.Declared, entry)
				}
			}
		}
	}
	for _, l := range query.QueueLimits(v, workspace) {
		entryFor(l.Name).Declared = []apitype.DeclaredLimit{{Module: query.CeleryModule, Target: "queue_concurrency", Limit: &l.Max}}
	}
	for l, deployment := range v.ProjectLimits(workspace) {
		entryFor(l.Name).Project = &apitype.DeploymentLimit{
			Deployment: deployment,
			Limit:      LimitOrNil(query.ConfiguredConcurrency(l)),
			Rate:       apitype.OrNil(core.FormatRate(l.Rate)),
		}
	}
	for l := range v.Limits(workspace) {
		entryFor(l.Name).Set = &apitype.SetLimit{Limit: LimitOrNil(query.ConfiguredConcurrency(l)), Rate: apitype.OrNil(core.FormatRate(l.Rate)), SetAt: l.SetAt, SetBy: apitype.OrNil(l.SetBy)}
	}
	for h := range v.Holds() {
		id, _ := state.ParseExecutionID(h.Execution)
		e := v.Execution(id)
		if h.Workspace != workspace || e == nil {
			continue
		}
		for _, name := range h.Limits() {
			d := entryFor(name)
			d.Running = append(d.Running, apitype.RunningLimit{ExecutionID: h.Execution, Module: e.Module, Target: e.Target, AssignedAt: e.AssignedAt})
		}
	}
	for k := range v.KeptLimits(workspace) {
		id, _ := state.ParseExecutionID(k.Execution)
		d, e := entryFor(k.Name), v.Execution(id)
		d.Running = append(d.Running, apitype.RunningLimit{ExecutionID: k.Execution, Module: e.Module, Target: e.Target, AssignedAt: e.CreatedAt})
	}
	countWaiting(v, workspace, limits, doc, entryFor)
	for _, d := range doc {
		slices.SortFunc(d.Declared, func(a, b apitype.DeclaredLimit) int {
			return cmp.Or(compareLimits(a.Limit, b.Limit), cmp.Compare(a.Module, b.Module), cmp.Compare(a.Target, b.Target))
		})
	}
	return doc
}

// LimitOrNil returns nil for an unlimited value.
func LimitOrNil(limit int) *int {
	if limit == math.MaxInt {
		return nil
	}
	return &limit
}

func compareLimits(a, b *int) int {
	switch {
	case a != nil && b != nil:
		return cmp.Compare(*a, *b)
	case a != nil:
		return -1
	case b != nil:
		return 1
	}
	return 0
}

// countWaiting counts the queued executions that are subject to each named limit. A name that does
// not fit in the list is counted for its pattern.
func countWaiting(v *state.View, workspace string, limits *placement.Limits, doc map[string]*apitype.Limit, entryFor func(string) *apitype.Limit) {
	for c := range v.Classes() {
		declared := limits.Targets()[c.Untagged()]
		if c.Workspace != workspace || len(declared) == 0 && !v.Workflow(workspace, c.Module, c.Target).IsCeleryTask() {
			continue
		}
		for e := range v.Queue(c) {
			for _, name := range limits.NamesFor(e) {
				if slices.Contains(e.KeptLimits, name) {
					continue
				}
				if len(doc) >= MaxLimitNames && doc[name] == nil {
					name = limits.PatternOf(e, name)
				}
				entryFor(name).Waiting++
			}
		}
	}
}

func SetConcurrency(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SetConcurrencyRequest) error {
	if (req.Limit == nil) == (req.Rate == nil) {
		return base.Invalid("limit", "invalid", "specify either a limit or a rate")
	}
	return changeLimit(s, w, r, req, false)
}

func ClearConcurrency(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, _ *apitype.ClearConcurrencyRequest) error {
	var req apitype.SetConcurrencyRequest // a limit or rate has no effect, but must be valid
	if b.Decode(&req); b.Err() != nil {
		return b.Err()
	}
	return changeLimit(s, w, r, &req, true)
}

func changeLimit(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SetConcurrencyRequest, clearing bool) (err error) {
	q := &settings.SetLimit{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Most: base.ValueOr(req.Limit, 0),
		Clear: clearing, By: base.PrincipalFromContext(r.Context()).Label()}
	if req.Rate != nil {
		if q.Rate, err = core.ParseRate(*req.Rate); err != nil {
			return err
		}
	}
	if err := core.CheckLimit(q.Name, q.Most, q.Rate); err != nil {
		return err
	}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
