package workflows

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/periods"
)

// viewReadTimeout limits the time for which a list or a calendar of periods reads runs.
const viewReadTimeout = 5 * time.Second

// worstFirst orders the statuses by how much attention they need.
var worstFirst = []periods.Status{
	periods.Failed, periods.Missing, periods.Outdated, periods.Running, periods.Done, periods.Dismissed,
}

// Periods lists the periods of a workflow.
func Periods(
	s *base.Service,
	w http.ResponseWriter,
	r *http.Request,
	q *apitype.PeriodsQuery,
) (*apitype.Periods, error) {
	matches, err := parsePeriodFilter(q)
	if err != nil {
		return nil, err
	}
	after, err := parsePeriodCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	loader, err := openBoard(s, w, r, q.WorkspaceID, q.Workflow)
	if err != nil {
		return nil, err
	}
	loader.load(q.Workflow)
	lister := newPeriodLister(loader)
	all := lister.list(q.Workflow)
	doc := &apitype.Periods{
		Periods:        []apitype.Period{},
		Counts:         countPeriods(all),
		Upstream:       apitype.OrEmpty(lister.graph.Upstream(q.Workflow)),
		Downstream:     apitype.OrEmpty(lister.graph.Downstream(q.Workflow)),
		PeriodCoverage: loader.coverage(q.Workflow),
	}
	page := slices.DeleteFunc(all, func(p *listedPeriod) bool { return !matches(p) })
	doc.Total = len(page)
	if after != nil {
		page = slices.DeleteFunc(page, func(p *listedPeriod) bool { return compareListed(p, after) <= 0 })
	}
	if len(page) > int(q.Limit) {
		page = page[:q.Limit]
		doc.Cursor = new(formatPeriodCursor(page[len(page)-1]))
	}
	for _, p := range page {
		doc.Periods = append(doc.Periods, newPeriodDoc(lister.view, q.Workflow, p))
	}
	return doc, r.Context().Err()
}

// openBoard returns a loader for a workflow that is registered, or has periods or runs.
func openBoard(
	s *base.Service,
	w http.ResponseWriter,
	r *http.Request,
	workspace, workflow string,
) (*boardLoader, error) {
	module, target := periods.SplitName(workflow)
	if module == "" || target == "" || strings.ContainsRune(workflow, 0) {
		return nil, base.Invalid("workflow", "invalid", "parameter workflow must have the form MODULE/NAME")
	}
	read, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v := read.View
	loader := newBoardLoader(r.Context(), s, v, workspace, viewReadTimeout)
	loader.board.UnfinishedLimit = maxJudgedRuns
	isKnown := v.Workflow(workspace, module, target) != nil ||
		v.Series(workspace, state.TargetHash(module, target)) != nil
	if !isKnown && !loader.hasRuns(module, target) {
		return nil, WorkflowNotFound(s, v, workspace, module, target)
	}
	return loader, nil
}

func parsePeriodFilter(q *apitype.PeriodsQuery) (func(*listedPeriod) bool, error) {
	var statuses []periods.Status
	for name := range strings.FieldsFuncSeq(q.Status, func(r rune) bool { return r == ',' }) {
		if !slices.Contains(worstFirst, periods.Status(name)) {
			return nil, base.Invalid("status", "invalid",
				"parameter status must list done, running, failed, missing, outdated or dismissed")
		}
		statuses = append(statuses, periods.Status(name))
	}
	if q.Dated != "" && q.Dated != "true" && q.Dated != "false" {
		return nil, base.Invalid("dated", "invalid", "parameter dated must be true or false")
	}
	if _, err := parseBound("from", q.From); err != nil {
		return nil, err
	}
	if _, err := parseBound("to", q.To); err != nil {
		return nil, err
	}
	return func(p *listedPeriod) bool {
		hasStatus := statuses == nil || slices.Contains(statuses, p.Status)
		hasKind := q.Dated == "" || q.Dated == strconv.FormatBool(p.first != "")
		return hasStatus && hasKind && p.overlaps(q.From, q.To)
	}, nil
}

// The layouts of the bounds of a range, besides time.DateOnly.
const (
	monthLayout = "2006-01"
	hourLayout  = "2006-01-02T15"
)

// parseBound returns the start of the month, day or hour in a parameter, which may be empty.
func parseBound(parameter, text string) (time.Time, error) {
	for _, layout := range []string{"", monthLayout, time.DateOnly, hourLayout} {
		if t, err := time.Parse(layout, text); err == nil && len(text) == len(layout) {
			return t, nil
		}
	}
	return time.Time{}, base.Invalid(parameter, "invalid",
		"parameter "+parameter+" must be a month, day or hour, such as 2026-01, 2026-01-05 or 2026-01-05T02")
}

func formatPeriodCursor(p *listedPeriod) string {
	return base64.RawURLEncoding.EncodeToString([]byte(p.first + " " + p.tiebreaker))
}

// parsePeriodCursor returns the position after which a page starts, or nil for the first page.
func parsePeriodCursor(cursor string) (*listedPeriod, error) {
	if cursor == "" {
		return nil, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	first, tiebreaker, ok := strings.Cut(string(text), " ")
	if err != nil || !ok {
		return nil, base.Invalid("cursor", "invalid", "parameter cursor must come from the previous page")
	}
	return &listedPeriod{first: first, tiebreaker: tiebreaker}, nil
}
