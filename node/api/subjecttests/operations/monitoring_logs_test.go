package operations

import (
	"math"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/google/go-cmp/cmp"
)

// TestLogQueries checks how request parameters translate into journal queries.
func TestLogQueries(t *testing.T) {
	t.Parallel()
	m, s, _, run := apitest.NodeWithInputs(t) // step 1 has called shop.flows/pay, which is step 2
	none := journal.Steps{{math.MaxInt, math.MaxInt}}
	for query, want := range map[string]journal.Query{
		"last=50":                              {Backward: true, Limit: 50},
		"last=50&before=7&until=9":             {Backward: true, Limit: 50, After: "7", Until: 9},
		"after=7&patience=500":                 {After: "7", Timeout: 500e6},
		"steps=1":                              {Steps: journal.Steps{{1, 2}}},
		"steps=2&level=3":                      {Steps: journal.Steps{{2, 2}}, Level: 3},
		"steps=1/shop.flows/pay":               {Steps: journal.Steps{{2, 2}}},
		"steps=2/shop.flows/pay":               {Steps: none},
		"steps=1/other/pay":                    {Steps: none},
		"steps=2-9/shop.flows/pay":             {Steps: journal.Steps{{2, 2}}},
		"steps=2-2/shop.flows/*":               {Steps: journal.Steps{{2, 2}}},
		"steps=3-9/shop.flows/pay":             {Steps: none},
		"steps=1-9/other/*":                    {Steps: none},
		"steps=1+%3E+2-/shop.flows/pay":        {Steps: journal.Steps{{2, 2}}},
		"steps=7":                              {Steps: none},
		"execution=" + run + ":2:1&grep=a%20b": {ExecutionID: run + ":2:1", Grep: "a b"},
	} {
		want.RunID = run
		if resp := apitest.DoRequest(s, "GET", "/logs?run="+run+"&"+query, ""); resp.Code != 200 {
			t.Errorf("%s: %d %s", query, resp.Code, resp.Body)
		} else if diff := cmp.Diff(want, m.Logs.LastQuery); diff != "" {
			t.Errorf("%s: %s", query, diff)
		}
	}
	for query, field := range map[string]string{"steps=x": "steps", "steps=1/pay": "steps", "steps=1-2": "steps", "steps=2-1/m/t": "steps", "steps=1-x/m/t": "steps",
		"last=0": "last", "last=1001": "last", "before=7": "last", "last=5&after=7": "after",
		"until=x": "until", "patience=60000": "patience"} {
		resp := apitest.DoRequest(s, "GET", "/logs?run="+run+"&"+query, "")
		if resp.Code != 400 || !strings.Contains(resp.Body.String(), `"`+field+`":"`) {
			t.Errorf("%s: %d %s", query, resp.Code, resp.Body)
		}
	}
}

// The plain-text log is complete across several pages, and contains no terminal control sequences.
func TestLogAsText(t *testing.T) {
	t.Parallel()
	m, s, _, run := apitest.NodeWithInputs(t)
	m.Logs.PageSize = 1
	for i, text := range []string{"\x1b[36msales\x1b[0m low\n", "two\nlines \x1b[2J", "100 %"} {
		m.Logs.List = append(m.Logs.List, journal.Entry{RunID: run, ExecutionID: run + ":2:1", Timestamp: apitest.TestStart + int64(i), Level: 1 + 2*i, Template: &text})
	}
	resp := apitest.DoRequest(s, "GET", "/logs/text?run="+run, "")
	want := `2026-11-23T07:05:23.000Z stdout  pay 2:1 │ sales low
2026-11-23T07:05:23.001Z stderr  pay 2:1 │ two
2026-11-23T07:05:23.001Z stderr  pay 2:1 │ lines \x1b[2J
2026-11-23T07:05:23.002Z error   pay 2:1 │ 100 %
`
	if diff := cmp.Diff(want, resp.Body.String()); diff != "" || resp.Header().Get("Content-Disposition") != `attachment; filename="`+run+`.log"` {
		t.Errorf("%v %s", resp.Header(), diff)
	}
	m.Finish("sess1", run+":1:1", state.Result{Type: state.ResultError, Error: &state.Error{Type: "builtins.ValueError", Message: "no \x1b store",
		Frames: []state.Frame{{File: "shop.py", Line: 7, Name: "checkout"}}}})
	want += "Traceback (most recent call last):\n  File \"shop.py\", line 7, in checkout\nValueError: no \\x1b store\n"
	if diff := cmp.Diff(want, apitest.DoRequest(s, "GET", "/logs/text?run="+run, "").Body.String()); diff != "" {
		t.Error("log of a failed run:", diff)
	}
	if resp := apitest.DoRequest(s, "GET", "/logs/text?run="+run+"&last=5", ""); resp.Code != 400 {
		t.Errorf("the last lines as plain text: %d", resp.Code)
	}
}
