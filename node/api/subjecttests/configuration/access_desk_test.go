package configuration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// deskRoutes lists the authenticated routes that a desk user may call, with the status that each
// returns when another user's objects are requested. A route added here must show users only what
// they have started.
var deskRoutes = map[string]int{
	"POST /api/parse_value": 200,
	"GET /api/desk/latest":  404,
	"GET /api/desk":         200, "PUT /api/upload_file": 200,
	"POST /api/desk/start": 404, "GET /api/desk/run": 404, "GET /api/desk/file": 404, "POST /api/desk/stop": 404, "POST /api/desk/mail": 404,
}

// TestDeskUsersAreConfinedToDesk requests other users' objects from every route, on the leader and
// through a lagging node.
func TestDeskUsersAreConfinedToDesk(t *testing.T) {
	t.Parallel()
	for _, rt := range api.Routes {
		name := rt.Method + " " + rt.Path
		if rt.Required == base.PermOpen {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m, open, fixtures := apitest.NewPopulatedNode(t, "shop")
				leader, lagging := apitest.TwoNodes(m, open)
				q := (&apitest.RequestBuilder{Route: rt, Value: fixtures.Value}).Build()
				want, known := deskRoutes[name]
				if !known {
					want = 403
				}
				for _, role := range []string{"desk:office", "link:shop.flows/other"} {
					token, _ := m.Token(role, m.Now()+time.Hour.Milliseconds(), "*")
					if strings.HasPrefix(role, "link:") {
						token += base.VisitorSeparator + "secret"
					}
					for _, s := range []*api.Server{leader, lagging} {
						for _, live := range []bool{false, true} {
							indexBefore := m.Store.Index()
							response := apitest.CaptureResponse(s, q, token, live)
							if !strings.HasPrefix(response, fmt.Sprint(want, " ")) || strings.Contains(strings.ReplaceAll(response, "shop_flow does not exist", ""), "shop") {
								t.Errorf("%s got %s, want %d and no data of other users", role, response, want)
							}
							if want != 200 && m.Store.Index() != indexBefore {
								t.Errorf("%s changed the state", role)
							}
						}
					}
				}
			})
		})
	}
}

func TestDeskUsersSeeOnlyTheirOwnRuns(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, w := m.Server(nil)
	s, lagging := apitest.TwoNodes(m, open)
	params := []apitype.Parameter{{Name: "file", Schema: json.RawMessage(apitest.FileSchema)}}
	m.Register(w, "m", map[string]apitype.Definition{"report": {Parameters: params, Share: []string{"office"}}, "payroll": {Parameters: params, Share: []string{"boss"}}})
	authHeader := func(role string) []string {
		token, _ := m.Token(role, m.Now()+time.Hour.Milliseconds(), "default")
		return []string{"Authorization", "Bearer " + token}
	}
	link, id := m.Token("link:m/report", m.Now()+time.Hour.Milliseconds(), "default")
	visitor := func() []string {
		cookie := apitest.DoRequest(s, "POST", "/api/open_link", `{"token":"`+link+`"}`).Result().Cookies()[0]
		header := []string{"Cookie", cookie.Name + "=" + cookie.Value}
		if reopened := apitest.DoRequest(s, "POST", "/api/open_link", `{"token":"`+link+`"}`, header...).Result().Cookies()[0]; reopened.Value != cookie.Value {
			t.Error("a browser that reopens the link is treated as a new visitor")
		}
		return header
	}
	users := [][]string{authHeader("desk:office"), authHeader("desk:sales,office"), visitor(), visitor()}
	path := func(route string, query ...string) string {
		values := url.Values{"link": {id}}
		for pair := range slices.Chunk(query, 2) {
			values.Set(pair[0], pair[1])
		}
		return route + "?" + values.Encode()
	}
	start := func(target, asset string) string {
		return `{"workspaceId":"` + w + `","module":"m","target":"` + target + `","values":{"file":{"asset":"` + asset + `"}}}`
	}
	var runs, assets, keys []string
	for i, auth := range users {
		content := fmt.Sprint("secret ", i)
		file := apitest.DecodeReply[apitype.File](t, apitest.DoRequest(lagging, "PUT", path("/api/upload_file", "workspaceId", w, "name", "a.csv"), content, auth...))
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", path("/api/desk/start"), start("payroll", file.Asset), auth...), 404, "not_found", nil)
		run := apitest.DecodeReply[apitype.DeskStarted](t, apitest.DoRequest(lagging, "POST", path("/api/desk/start"), start("report", file.Asset), auth...))
		runs, assets, keys = append(runs, run.RunID), append(assets, file.Asset), append(keys, blob.KeyOf([]byte(content)))
	}
	for i, auth := range users {
		desk := apitest.DecodeReply[apitype.Desk](t, apitest.DoRequest(s, "GET", path("/api/desk"), "", auth...))
		if len(desk.Workflows) != 1 || desk.Workflows[0].Target != "report" || len(desk.Runs) != 1 || desk.Runs[0].RunID != runs[i] {
			t.Errorf("user %d sees %+v", i, desk)
		}
		for j := range users {
			for _, q := range []apitest.RouteRequest{
				{Method: "GET", Path: path("/api/desk/run", "runId", runs[j]), Body: ""},
				{Method: "GET", Path: path("/api/desk/file", "runId", runs[j], "key", keys[j]), Body: ""},
				{Method: "GET", Path: path("/api/desk/file", "runId", runs[i], "key", keys[j]), Body: ""},
				{Method: "POST", Path: path("/api/desk/start"), Body: start("report", assets[j])},
				{Method: "POST", Path: path("/api/desk/stop"), Body: `{"runId":"` + runs[j] + `"}`},
			} {
				if resp := apitest.DoRequest(s, q.Method, q.Path, q.Body, auth...); i == j && resp.Code >= 300 || i != j && resp.Code != 404 {
					t.Errorf("user %d requests an object of user %d, %s: %d %s", i, j, q.Path, resp.Code, resp.Body)
				}
			}
		}
	}
	m.Must(&auth.RevokeToken{Token: id})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path("/api/desk"), "", users[2]...), 401, "unauthorized", nil)
}

func TestDeskShowsOnlyUserFacingErrors(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string]bool{"builtins.ValueError": true, "shop.errors.NoStock": true, "builtins.KeyError": false, "psycopg.OperationalError": false, "shopify.Error": false} {
		if access.IsUserFacing(&state.Error{Type: kind}, "shop.flows") != want {
			t.Errorf("IsUserFacing(%s) = %v", kind, !want)
		}
	}
}

func TestDeskShowsOnlyWarningsForSender(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	run := &state.DeskRun{Run: m.Submit(w, "m", "flow").RunID, Workspace: w}
	log := func(workspace, text, shownTo string) {
		m.Logs.List = append(m.Logs.List, journal.Entry{RunID: run.Run, WorkspaceID: workspace, Level: access.LevelWarning, Template: &text,
			Values: map[string]journal.Value{"shown_to": {Type: "raw", Data: json.RawMessage(strconv.Quote(shownTo))}}})
	}
	warnings := func() []string { return access.DeskWarnings(t.Context(), s.Service, m.Store.View(), run) }
	m.Logs.PageSize = 2
	log(w, "a password, shown_to=sender", "")
	log("another workspace", "a rerun elsewhere", "sender")
	for _, text := range []string{"hidden rows", "hidden rows", "two sheets"} {
		log(w, text, "sender")
	}
	if got := warnings(); !slices.Equal(got, []string{"hidden rows", "two sheets"}) {
		t.Errorf("%q", got)
	}
	for i := range access.MaxDeskWarnings {
		log(w, strconv.Itoa(i), "sender")
	}
	if got := warnings(); len(got) != access.MaxDeskWarnings+1 || got[access.MaxDeskWarnings] != access.MoreWarningsMessage {
		t.Errorf("with too many warnings: %q", got)
	}
	m.Logs.Slow = true
	if got := warnings(); !slices.Equal(got, []string{access.WarningsUnavailableMessage}) {
		t.Errorf("without the log: %q", got)
	}
}

func TestRefusalsQuoteNonASCIIText(t *testing.T) {
	t.Parallel()
	if got := fields.Quote("\u202e\n" + strings.Repeat("請", 120)); got != `"\u202e\n`+strings.Repeat("請", 32)+`..."` {
		t.Error(got)
	}
}

func TestLinkMustBeOpened(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, _ := m.Server(nil)
	s, _ := apitest.TwoNodes(m, open)
	link, _ := m.Token("link:m/report", m.Now()+time.Hour.Milliseconds(), "default")
	for _, token := range []string{link, link + base.VisitorSeparator} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/desk", "", "Authorization", "Bearer "+token), 401, "unauthorized", nil)
	}
	for _, token := range []string{link, link + base.VisitorSeparator + "secret"} {
		if resp := apitest.DoRequest(s, "POST", "/api/login", `{"token":"`+token+`"}`); resp.Code != 401 || !strings.Contains(resp.Body.String(), "open the whole link") {
			t.Errorf("a login with a link: %d %s", resp.Code, resp.Body)
		}
	}
}

func TestSchemaLimitsApplyOnlyToDeskAndWebhooks(t *testing.T) {
	t.Parallel()
	const decimal = `{"title":"a decimal number","type":["number","string"],"limits":{"exclusiveMinimum":0,"maximum":1000,"numberInText":true}}`
	for _, c := range []struct{ schema, valid, invalid, want string }{
		{`{"type":"integer","limits":{"minimum":1,"maximum":12}}`, `12`, `13`, "at most 12"},
		{`{"anyOf":[{"type":"array","items":{"type":"string","limits":{"minLength":2}}},{"type":"null"}]}`, `["ab"]`, `["a"]`, "at least 2 characters"},
		{decimal, `1000`, `1000.01`, "at most 1000"},
		{decimal, `" 1_000.00"`, `"1000.0000000000000000001"`, "at most 1000"},
		{decimal, `".5"`, `"0"`, "more than 0"},
		{decimal, `"1e3"`, `"nan"`, "more than 0"},
		{decimal, `"1"`, `"1e999999999"`, "at most 1000"},
	} {
		h := apitest.NewWebhookFixture(t, "")
		h.Register(h.Workspace, "shop", map[string]apitype.Definition{"order": {Parameters: []apitype.Parameter{{Name: "item", Schema: json.RawMessage(c.schema)}}}})
		flow := `{"workspaceId":"` + h.Workspace + `","module":"shop","target":"order",`
		h.CheckResponse(apitest.DoRequest(h.S, "POST", "/api/desk/start", flow+`"values":{"item":`+c.valid+`}}`), 200, "runId")
		h.CheckResponse(apitest.DoRequest(h.S, "POST", "/api/desk/start", flow+`"values":{"item":`+c.invalid+`}}`), 400, c.want)
		h.CheckResponse(h.Call(`{"item":`+c.valid+`}`), 202, "")
		h.CheckResponse(h.Call(`{"item":`+c.invalid+`}`), 400, c.want)
		h.CheckResponse(apitest.DoRequest(h.S, "POST", "/api/submit_workflow", flow+`"arguments":[["json",`+strconv.Quote(c.invalid)+`]]}`), 200, "runId")
	}
}

// brokenArchive cannot read one run.
type brokenArchive struct {
	base.Archive
	run string
}

func (a brokenArchive) WithRelated(ctx context.Context, v *state.View, run string) (*state.View, error) {
	if run == a.run {
		return nil, errors.New("the file is damaged")
	}
	return a.Archive.WithRelated(ctx, v, run)
}

func TestDeskListsRunsFor90Days(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := apitest.NewMemoryNode(t)
		s, w := m.Server(nil)
		run := m.Submit(w, "m", "flow").RunID
		m.SetDeskOwner(run, core.Unlimited("anonymous"))
		damagedRun := *m.Store.View().DeskRun(core.Unlimited("anonymous").Owner(), run)
		damagedRun.Run, damagedRun.CreatedAt = "Rlost", damagedRun.CreatedAt-1
		m.PutRow(&damagedRun)
		s.Archive = brokenArchive{s.Archive, damagedRun.Run}
		listed := func() []apitype.DeskRun {
			return apitest.DecodeReply[apitype.Desk](t, apitest.DoRequest(s, "GET", "/api/desk", "")).Runs
		}
		if runs := listed(); len(runs) != 2 || runs[0].Status != "queued" || runs[1].Status != access.StatusUnavailable {
			t.Errorf("%+v", runs)
		}
		time.Sleep(auth.DeskRetention * time.Millisecond)
		if runs := listed(); len(runs) != 0 {
			t.Errorf("after 90 days: %+v", runs)
		}
		apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/desk/run?runId="+run, ""), 404, "not_found", nil)
	})
}

func TestPreviewsKeepCSPThroughLaggingNode(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, w := m.Server(nil)
	s, lagging := apitest.TwoNodes(m, open)
	m.Register(w, "m", map[string]apitype.Definition{"report": {Parameters: []apitype.Parameter{{Name: "file", Schema: json.RawMessage(apitest.FileSchema)}}}})
	token, _ := m.Token(core.RoleSubmit, 0, "default")
	auth := []string{"Authorization", "Bearer " + token}
	file := apitest.DecodeReply[apitype.File](t, apitest.DoRequest(s, "PUT", "/api/upload_file?name=a&workspaceId="+w, "content", auth...))
	run := apitest.DecodeReply[apitype.DeskStarted](t, apitest.DoRequest(s, "POST", "/api/desk/start", `{"workspaceId":"`+w+`","module":"m","target":"report","values":{"file":{"asset":"`+file.Asset+`"}}}`, auth...))
	for mode, want := range map[string]string{"": base.PlainPolicy, "&page": base.ReportPolicy, "&pdf": "frame-ancestors 'self'"} {
		resp := apitest.DoRequest(lagging, "GET", "/api/desk/file?runId="+run.RunID+"&key="+blob.KeyOf([]byte("content"))+mode, "", auth...)
		if got := resp.Header().Values("Content-Security-Policy"); resp.Code != 200 || !slices.Equal(got, []string{want}) {
			t.Errorf("%s: %d with %q", mode, resp.Code, got)
		}
	}
}

func TestOtherUsersFileURLRedirectsToDesk(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	if resp := apitest.DoRequest(s, "GET", "/api/desk/file?runId=R1&key=ab", "", "Sec-Fetch-Dest", "document"); resp.Code != 303 || resp.Header().Get("Location") != "../../do/result?run=R1" {
		t.Errorf("%d %v %s", resp.Code, resp.Header(), resp.Body)
	}
}
