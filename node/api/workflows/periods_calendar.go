package workflows

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// PeriodCalendar summarizes the periods of a workflow and of its upstream and downstream workflows.
func PeriodCalendar(
	s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.PeriodCalendarQuery,
) (*apitype.PeriodCalendar, error) {
	if !slices.Contains([]string{"", state.UnitHour, state.UnitDay, state.UnitWeek, state.UnitMonth}, q.Unit) {
		return nil, base.Invalid("unit", "invalid", "parameter unit must be hour, day, week or month")
	}
	end, err := parseBound("to", q.To)
	if err != nil {
		return nil, err
	}
	loader, err := openBoard(s, w, r, q.WorkspaceID, q.Workflow)
	if err != nil {
		return nil, err
	}
	doc := &apitype.PeriodCalendar{Unit: state.UnitDay, Columns: []apitype.PeriodColumn{}, Rows: []apitype.PeriodRow{}}
	if loader.isOneOff(q.Workflow) {
		return doc, nil
	}
	loader.load(q.Workflow)
	doc.PeriodCoverage = loader.coverage(q.Workflow)
	lister := newPeriodLister(loader)
	own := lister.list(q.Workflow)
	if !slices.ContainsFunc(own, func(p *listedPeriod) bool { return !p.IsZero() }) {
		return doc, r.Context().Err()
	}
	rows, lists := calendarRows(lister, q.Workflow, own)
	doc.Unit = cmp.Or(q.Unit, defaultUnit(own))
	if first, last := extent(lists); first != "" {
		if q.To == "" {
			end = parseHour(last)
		}
		setColumns(doc, lists, end, int(q.Columns))
	}
	for i, list := range lists {
		rows[i].Counts = countPeriods(list)
		rows[i].Cells, rows[i].Undated = summarizeCells(list, doc.Columns)
	}
	doc.Rows = rows
	return doc, r.Context().Err()
}

// calendarRows returns a row for each related workflow that has periods, and those periods.
func calendarRows(
	l *periodLister,
	workflow string,
	own []*listedPeriod,
) (rows []apitype.PeriodRow, lists [][]*listedPeriod) {
	add := func(name, relation string, list []*listedPeriod) {
		isListed := slices.ContainsFunc(rows, func(row apitype.PeriodRow) bool { return row.Workflow == name })
		if len(list) > 0 && !isListed { // a workflow in a cycle is both upstream and downstream
			rows = append(rows, apitype.PeriodRow{Workflow: name, Relation: relation})
			lists = append(lists, list)
		}
	}
	for _, name := range l.graph.Upstream(workflow) {
		add(name, "upstream", l.list(name))
	}
	add(workflow, "self", own)
	for _, name := range l.graph.Downstream(workflow) {
		add(name, "downstream", l.list(name))
	}
	return rows, lists
}

// defaultUnit returns the unit that suits the shortest distance between the latest periods.
func defaultUnit(own []*listedPeriod) string {
	const sampleSize = 10
	const day = 24 * time.Hour
	var distances []time.Duration
	for i := 1; i < len(own) && own[i].first != "" && len(distances) < sampleSize; i++ {
		if own[i].first != own[i-1].first {
			distances = append(distances, parseHour(own[i-1].first).Sub(parseHour(own[i].first)))
		}
	}
	switch unit := own[0].place.Unit; {
	case unit != "" && unit != state.UnitDay:
		return unit
	case len(distances) < 2:
		return state.UnitDay
	case slices.Min(distances) < 4*time.Hour:
		return state.UnitHour
	case slices.Min(distances) >= 27*day:
		return state.UnitMonth
	case slices.Min(distances) > 6*day:
		return state.UnitWeek
	}
	return state.UnitDay
}

// extent returns the starts of the earliest and the latest period that have a day, or "".
func extent(lists [][]*listedPeriod) (first, last string) {
	for _, p := range slices.Concat(lists...) {
		if p.first != "" {
			first = min(cmp.Or(first, p.first), p.first)
			last = max(last, p.first)
		}
	}
	return first, last
}

func parseHour(minute string) time.Time {
	t, _ := time.Parse(hourLayout, minute[:len(hourLayout)]) // it comes from a valid place
	return t
}

// setColumns sets the columns that end with the one at a local time, and the links to the nearest
// periods outside of them.
func setColumns(doc *apitype.PeriodCalendar, lists [][]*listedPeriod, end time.Time, count int) {
	for i := range count {
		doc.Columns = append(doc.Columns, columnAt(doc.Unit, end, i+1-count))
	}
	from := doc.Columns[0].From
	to := doc.Columns[count-1].To
	var earlier, later, latest string
	for _, p := range slices.Concat(lists...) {
		switch {
		case p.first == "":
		case p.last < from:
			earlier = max(earlier, p.last)
		case !p.overlaps("", to):
			later = min(cmp.Or(later, p.first), p.first)
			latest = max(latest, p.first)
		}
	}
	if earlier != "" {
		doc.Earlier = earlier[:len(hourLayout)]
	}
	if later != "" {
		doc.Later = min(columnAt(doc.Unit, parseHour(later), count-1).To, latest[:len(hourLayout)])
	}
}

// columnAt returns the column that is offset columns after the one with a local time.
func columnAt(unit string, t time.Time, offset int) apitype.PeriodColumn {
	var text string
	switch unit {
	case state.UnitHour:
		text = t.Add(time.Duration(offset) * time.Hour).Format(hourLayout)
	case state.UnitWeek:
		monday := t.AddDate(0, 0, 7*offset-(int(t.Weekday())+6)%7)
		return apitype.PeriodColumn{
			From: monday.Format(time.DateOnly),
			To:   monday.AddDate(0, 0, 6).Format(time.DateOnly),
		}
	case state.UnitMonth:
		text = t.AddDate(0, offset, 1-t.Day()).Format(monthLayout)
	default:
		text = t.AddDate(0, 0, offset).Format(time.DateOnly)
	}
	return apitype.PeriodColumn{From: text, To: text}
}

// summarizeCells returns the cells of a row, and the summary of its periods without a day.
func summarizeCells(list []*listedPeriod, columns []apitype.PeriodColumn) ([]apitype.PeriodCell, apitype.PeriodCell) {
	cells := []apitype.PeriodCell{}
	var previous []*listedPeriod
	for _, column := range columns {
		inside := filterPeriods(list, func(p *listedPeriod) bool { return p.overlaps(column.From, column.To) })
		if len(inside) > 0 && slices.Equal(inside, previous) {
			cells[len(cells)-1].Span++
		} else {
			cells = append(cells, newCell(inside))
		}
		previous = inside
	}
	return cells, newCell(filterPeriods(list, func(p *listedPeriod) bool { return p.first == "" }))
}

func filterPeriods(list []*listedPeriod, keep func(*listedPeriod) bool) (kept []*listedPeriod) {
	for _, p := range list {
		if keep(p) {
			kept = append(kept, p)
		}
	}
	return kept
}

func newCell(list []*listedPeriod) apitype.PeriodCell {
	cell := apitype.PeriodCell{Span: 1, Count: len(list)}
	if len(list) > 0 {
		worst := slices.MinFunc(list, func(a, b *listedPeriod) int {
			return cmp.Compare(slices.Index(worstFirst, a.Status), slices.Index(worstFirst, b.Status))
		})
		cell.Status = string(worst.Status)
	}
	return cell
}
