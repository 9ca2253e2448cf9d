package monitoring

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// Metrics serves or streams the points recorded by a run's executions. A request from Prometheus,
// which names neither a run nor an execution, gets the metrics of the node and the mesh.
func Metrics(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if q := r.URL.Query(); !q.Has("run") && !q.Has("execution") && !base.WantsStream(r) && s.Prometheus != nil {
		principal := base.PrincipalFromContext(r.Context())
		if !principal.CanAccessAll("") {
			return principal.OutOfScope("the whole mesh")
		}
		s.Prometheus.ServeHTTP(w, r)
		return nil
	}
	params, q, err := parseMetricsQuery(r)
	if err != nil {
		return err
	}
	return entries(s, w, r, q, params.Cursor, entrySource{Entries: s.Metrics,
		encode: func(entries []journal.Entry) any { return newMetricEntries(entries) },
		page: func(entries any, cursor *string, _ journal.Page) any {
			return apitype.MetricPage{Metrics: entries.([]apitype.MetricPoint), Cursor: cursor}
		}})
}

// parseMetricsQuery returns the parameters of a request for points, and the journal query for them.
// An execution id implies its run.
func parseMetricsQuery(r *http.Request) (params apitype.MetricsQuery, q journal.Query, err error) {
	err = fields.DecodeQuery(r.URL.Query(), &params)
	q = newJournalQuery(params.Run, params.EntryFilter)
	q.Kind, q.Keys = journal.Points, splitCommas(params.Keys)
	if q.RunID == "" && q.ExecutionID == "" {
		return params, q, &apitype.Error{Code: apitype.CodeRunOrExecution, Message: "the query specifies neither a run nor an execution", Hint: "pass an id with ?run= or ?execution="}
	}
	if q.ExecutionID != "" {
		id, ok := state.ParseExecutionID(q.ExecutionID)
		if !ok {
			return params, q, base.NotFound("execution", q.ExecutionID)
		}
		q.RunID = id.Run
	}
	if !fields.PlainText.MatchString(q.RunID) {
		return params, q, base.NotFound("run", q.RunID)
	}
	return params, q, err
}

// newMetricEntries returns the points of a response, sorted by their position on the x axis.
func newMetricEntries(entries []journal.Entry) []apitype.MetricPoint {
	out := []apitype.MetricPoint{}
	for _, e := range entries {
		if m := e.Metric; m != nil {
			out = append(out, apitype.MetricPoint{ExecutionID: e.ExecutionID, WorkspaceID: e.WorkspaceID, Key: m.Key, Value: m.Value, At: m.At})
		}
	}
	slices.SortStableFunc(out, func(a, b apitype.MetricPoint) int { return cmp.Compare(a.At, b.At) })
	return out
}

// postedMetric is a point as posted by a client. The fields that Coflux 0.11 lacks are sent by our
// own worker: a metric definition in place of a point, and the fields that identify an entry.
type postedMetric struct {
	journal.Entry
	Key   *string  `json:"key"`
	Value *float64 `json:"value"`
	At    *float64 `json:"at"`
}

// PostMetrics stores metric points from a worker's tasks. The optional batch id makes retries
// idempotent.
func PostMetrics(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.PostMetricsRequest) (*apitype.OKResponse, error) {
	if _, err := s.ProjectOf(r); err != nil {
		return nil, err
	}
	var posted []postedMetric
	b.Field("entries", &posted)
	var entries []journal.Entry
	for i, p := range posted {
		switch {
		case p.Metric != nil:
		case p.Key == nil || *p.Key == "" || p.Value == nil || p.At == nil:
			b.Invalid(fmt.Sprintf("entries.%d", i), "a point, with key, value and at")
			return nil, b.Err()
		default:
			p.Metric = &journal.Metric{Key: *p.Key, Value: *p.Value, At: *p.At}
		}
		p.Template, p.Values = nil, nil
		entries = append(entries, p.Entry)
	}
	if err := checkEntries(s, r, b, "entries", entries); err != nil {
		return nil, err
	}
	if err := s.Metrics.Append(req.Batch, entries); err != nil {
		return nil, appendError(err)
	}
	return &apitype.OKResponse{OK: true}, nil
}
