package api_test

import (
	"cmp"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// mixedRequests returns all requests to a route that refer to objects in the first workspace, the
// second, or both. Optional fields are added one at a time.
func mixedRequests(rt api.Route, first, second apitest.FieldValues) (all []apitest.RouteRequest) {
	e := rt
	optionalSets := [][]string{nil}
	for _, f := range slices.Concat(apitest.FieldsOf(e.Query), apitest.FieldsOf(e.Body)) {
		if !f.Required && first[f.Name] != nil {
			optionalSets = append(optionalSets, []string{f.Name})
		}
	}
	for _, optional := range optionalSets {
		var names []string // the fields of the request
		record := func(name string) any {
			if first[name] != nil && !slices.Contains(names, name) {
				names = append(names, name)
			}
			return cmp.Or(first[name], apitest.GenericValues[name])
		}
		(&apitest.RequestBuilder{Route: rt, Value: record, ExtraFields: optional}).Build()
		for choice := range 1 << len(names) {
			pick := func(name string) any {
				if i := slices.Index(names, name); i >= 0 && choice>>i&1 == 1 {
					return second[name]
				}
				return cmp.Or(first[name], apitest.GenericValues[name])
			}
			all = append(all, (&apitest.RequestBuilder{Route: rt, Value: pick, ExtraFields: optional}).Build())
		}
	}
	return all
}

// notAccepted lists the routes that refuse a request that matches their description, with the
// reason for each.
var notAccepted = map[string]string{
	"GET /login/start":           "no identity provider is configured",
	"GET /login/done":            "no identity provider redirects to it",
	"GET /debug/pprof/{name...}": "--pprof is not set",
	"GET /api/worker":            "requires a WebSocket; see TestWorkerConnects",
	"GET /api/audit":             "the node has no audit log",
	"GET /api/failure_group":     "no run has failed; see TestRetryingRunsAreListed",
	"POST /api/lose_node":        "the node is reachable",
	"POST /api/open_link":        "the token is not a link token",
	"POST /api/rotate_epoch":     "needs the super token",
	"POST /api/rotate_logs":      "needs the super token",
}

// Each route accepts a request with only the fields that its description requires.
func TestMinimalRequests(t *testing.T) {
	t.Parallel()
	for _, rt := range api.Routes {
		name := rt.Method + " " + rt.Path
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some routes block
				for variant, numVariants := 0, 1; variant < numVariants; variant++ {
					_, s, fixtures := apitest.NewPopulatedNode(t, "shop")
					builder := &apitest.RequestBuilder{Route: rt, Value: fixtures.Value, Variant: variant}
					q := builder.Build()
					numVariants = builder.NumVariants
					resp := apitest.DoRequest(s, q.Method, q.Path, q.Body)
					if (resp.Code >= 300) != (notAccepted[name] != "") {
						t.Errorf("%s %s returned %d %s", q.Path, q.Body, resp.Code, resp.Body)
					}
				}
			})
		})
	}
}
