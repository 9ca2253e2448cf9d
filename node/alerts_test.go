package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/coflux-mesh/coflux/node/testkit"

	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// If a receiver refuses a notification, the next leader resends it with the same ID.
func TestNextLeaderDeliversNotifications(t *testing.T) {
	t.Parallel()
	refused, accepted := make(chan string, 100), make(chan string, 100)
	var accepting atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sink := accepted
		if !accepting.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			sink = refused
		}
		select {
		case sink <- r.Header.Get("Idempotency-Key"):
		default:
		}
	}))
	defer receiver.Close()
	nodes := startMesh(t, 3, module(t, "greetings", greetings), "greetings")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	mustDecide := func(r core.Request) {
		if reply, err := decideWithRetry(ctx, nodes[0], r); err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
	}
	mustDecide(&alerts.PutAlert{RequestID: ulid.Make().String(), Name: "ops", On: []string{alerts.AlertFailed}, To: nodes[0].keys.Vault.Seal("", automation.AlertSecret("ops"), receiver.URL)})
	mustDecide(&alerts.TestAlert{Name: "ops"})
	wait := func(from chan string) (id string) {
		select {
		case id = <-from:
		case <-ctx.Done():
			t.Fatal("no notification arrived")
		}
		return id
	}
	id := wait(refused)
	testkit.Eventually(t, time.Minute, "the mesh can tolerate a node failure", func() bool { return nodes[0].health.Current(ctx).Survives == 1 })
	for _, n := range nodes {
		if _, _, isLeader := n.host.Leader(); isLeader {
			_ = n.Stop(ctx)
			break
		}
	}
	accepting.Store(true)
	if retriedID := wait(accepted); id == "" || retriedID != id {
		t.Errorf("the first leader sent ID %q, the next leader sent %q", id, retriedID)
	}
}

// A notification contains the call that raised the error, its last output, and a link to the run in
// the web UI.
func TestNotificationsExplainFailures(t *testing.T) {
	t.Parallel()
	received := make(chan alerts.NotificationContent, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notification alerts.NotificationContent
		_ = json.NewDecoder(r.Body).Decode(&notification)
		received <- notification
	}))
	defer receiver.Close()
	n := startMesh(t, 1, module(t, "nightly", `
from coflux import task, workflow

@task
def read(name, content):
    for i in range(30):
        print(name, i)
    raise ValueError("broken")

@workflow
def report():
    read("b.csv", "x" * 100)
`), "nightly")[0]
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	sealedURL := n.keys.Vault.Seal("", automation.AlertSecret("ops"), receiver.URL)
	if reply, err := decideWithRetry(ctx, n, &alerts.PutAlert{RequestID: ulid.Make().String(), Name: "ops", On: []string{alerts.AlertFailed}, To: sealedURL}); err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
	submit(t, n, "nightly", "report")
	select {
	case notification := <-received:
		e := notification.Events[0]
		if want := fmt.Sprintf(`read("b.csv", …), step %s:2`, e.Run); e.Call != want {
			t.Errorf("Call = %s, want %s", e.Call, want)
		}
		if lines := strings.Split(e.Output, "\n"); len(lines) != 10 || lines[0] != "b.csv 20" || lines[9] != "b.csv 29" {
			t.Errorf("the last lines are %q", lines)
		}
		if want := n.URL() + "/#/run/" + e.Run + "?workspace=default"; e.Link != want {
			t.Errorf("Link = %s, want %s", e.Link, want)
		}
	case <-ctx.Done():
		t.Fatal("no notification arrived")
	}
}
