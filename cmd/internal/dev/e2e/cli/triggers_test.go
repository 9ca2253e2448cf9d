//go:build e2e

package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// The examples in the trigger documentation run as written, except for their locations and
// intervals. They keep working when the leader dies.
func TestTriggerDocumentationExamples(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var prices atomic.Value
	prices.Store("tea\n")
	var customers atomic.Value
	customers.Store([]string{"Ada"})
	intranet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/tickets" {
			fmt.Fprint(w, prices.Load())
			return
		}
		all, tickets := customers.Load().([]string), []string{}
		cursor, _ := strconv.Atoi(r.FormValue("cursor"))
		for _, name := range all[cursor:] {
			tickets = append(tickets, fmt.Sprintf(`{"customer": %q}`, name))
		}
		fmt.Fprintf(w, `{"tickets": [%s], "next_cursor": "%d"}`, strings.Join(tickets, ","), len(all))
	}))
	defer intranet.Close()
	bucket := httptest.NewServer(gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server())
	defer bucket.Close()
	put := func(key string) {
		t.Helper()
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, bucket.URL+"/exports/daily/"+key, strings.NewReader("{}"))
		resp, err := http.DefaultClient.Do(request)
		must(err)
		must(resp.Body.Close())
	}
	drop := filepath.Join(m.Dir, "drop")
	deliver := func(name, text string) { must(os.WriteFile(filepath.Join(drop, name), []byte(text), 0o600)) }

	page, err := os.ReadFile(e2e.Source("node/docs/triggers.md"))
	must(err)
	localize := strings.NewReplacer(`"/drop/*.csv"`, `"`+drop+`/*.csv", every=1, rest=1`, `"1m"`, "1", "batch=True", "batch=True, every=1",
		`secrets=["AWS_`, `secrets=["AWS_ENDPOINT_URL", "AWS_`, "https://intranet.example.com", intranet.URL)
	blocks := regexp.MustCompile("(?s)```python\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	blocks = slices.DeleteFunc(blocks, func(block []string) bool { // these need real servers
		return strings.Contains(block[1], "new_mail(") || strings.Contains(block[1], "new_rows(")
	})
	var repos []string
	for i, module := range []string{"drop", "exports", "tickets", "prices", "after"} {
		code := localize.Replace(blocks[i][1])
		if strings.Contains(code, "example.com") {
			t.Fatalf("the example would connect to an external host; update the replacements above:\n%s", code)
		}
		m.Write(module+".py", code)
		repos = append(repos, "--repo", module)
	}
	for range 3 {
		m.Add(append(repos, "--pause-schedules")...)
	}
	m.Ready()
	leader := m.Leader()
	n := m.Others(leader)[0]
	coflux := func(args ...string) string {
		t.Helper()
		out, err := m.Coflux(n, args...)
		must(err)
		return out
	}
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": bucket.URL, "AWS_ACCESS_KEY_ID": "the-key-id", "AWS_SECRET_ACCESS_KEY": "the-secret"} {
		must(n.Client.SetSecret(t.Context(), m.Workspace, name, value))
	}
	if out := coflux("triggers", "test", "confirm"); !strings.Contains(out, "would start 1 run now") || !strings.Contains(out, `"Ada"`) {
		t.Errorf("testing a paused trigger printed:\n%s", out)
	}
	for _, name := range []string{"report", "report_failure", "load", "merge", "confirm", "reprice"} {
		coflux("triggers", "resume", name)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		doc, err := n.Client.Triggers(t.Context(), m.Workspace, "drop/load")
		if problem := doc.Value["drop/load"].Trouble; !strings.Contains(problem, ": folder "+drop+" does not exist") {
			return fmt.Sprintf("the last error is %q, %v", problem, err)
		}
		return ""
	})

	results := map[string]string{} // by run ID
	awaitResults := func(want ...string) {
		t.Helper()
		slices.Sort(want)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			list, err := n.Client.Runs(t.Context(), m.Workspace, client.RunQuery{Limit: 100})
			if err != nil {
				return err.Error()
			}
			var got []string
			for _, run := range list.Value.Runs {
				if run.Status == "completed" && results[run.RunID] == "" {
					results[run.RunID] = strings.Join(strings.Fields(n.CLI("runs", "result", run.RunID).Stdout), " ")
				}
				result := cmp.Or(results[run.RunID], run.Status)
				got = append(got, run.Target+" "+regexp.MustCompile(`^"run R\w+ failed: (\w+).*`).ReplaceAllString(result, "$1"))
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Sprintf("results %q, want %q", got, want)
			}
			return ""
		})
	}
	must(os.Mkdir(drop, 0o700))
	deliver("März \xff.csv", "a\n1\n2\n")
	deliver("latin.csv", "a\n\xe4\n")
	for _, key := range []string{"mon/a.json", "mon/b.json", "tue/c.json", "mon/_SUCCESS"} {
		put(key)
	}
	want := []string{"load 2", `report "2 rows were loaded"`, "load failed", "report_failure UnicodeDecodeError", `merge ["a.json", "b.json"]`, `confirm "thanks, Ada"`, "reprice 1"}
	awaitResults(want...)

	leader.HardKill()
	e2e.Await(t, e2e.WaitTimeout, func() string { // otherwise the next runs may be assigned to the dead node and be lost
		if doc, err := n.Client.Triggers(t.Context(), m.Workspace, "drop/load"); err != nil || doc.Value["drop/load"].Looked == nil {
			return fmt.Sprint("the new leader has not polled: ", err)
		}
		return ""
	})
	deliver("april.csv", "a\n1\n2\n3\n")
	put("tue/_SUCCESS")
	customers.Store([]string{"Ada", "Bo"})
	prices.Store("tea\ncoffee\n")
	want = append(want, "load 3", `report "3 rows were loaded"`, `merge ["c.json"]`, `confirm "thanks, Bo"`, "reprice 2")
	awaitResults(want...)

	coflux("triggers", "forget", "confirm")
	awaitResults(append(want, `confirm "thanks, Ada"`, `confirm "thanks, Bo"`)...)
	if out := coflux("triggers", "inspect", "load"); !strings.Contains(out, "april.csv") || !strings.Contains(out, "latin.csv  UnicodeDecodeError") {
		t.Errorf("inspect printed:\n%s", out)
	}
}
