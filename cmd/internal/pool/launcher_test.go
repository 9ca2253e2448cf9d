package pool

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// fakeDriver records its calls.
type fakeDriver struct {
	onList func() ([]job, error)
	calls  []string
}

func (d *fakeDriver) list(context.Context, string) ([]job, error) { return d.onList() }
func (d *fakeDriver) logs(context.Context, job) (string, error) {
	return strings.Repeat("x", 5000), nil
}

func (d *fakeDriver) start(_ context.Context, name, _ string) error {
	d.calls = append(d.calls, "start "+name)
	return nil
}

func (d *fakeDriver) stop(_ context.Context, j job) error {
	d.calls = append(d.calls, "stop "+j.ID)
	return nil
}

// newTestLauncher returns a launcher that has the lease of a mesh, which responds with a status and a launch.
func newTestLauncher(t *testing.T, d *fakeDriver, respond func(client.SyncPoolRequest) (int, *client.NewLaunch)) *Launcher {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req client.SyncPoolRequest
		_ = json.NewDecoder(r.Body).Decode(&req)
		status, launch := respond(req)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]any{"active": true, "jobPrefix": "p-", "start": launch, "error": map[int]string{404: "not_found", 500: "internal"}[status]})
	}))
	t.Cleanup(server.Close)
	l, err := NewLauncher(&File{PollInterval: time.Hour}, Config{Client: &client.Client{Base: server.URL, HTTPClient: server.Client()}, Log: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	l.driver, l.reply = d, client.SyncPoolResponse{Active: true, JobPrefix: "p-"}
	return l
}

func TestLeaseIsRenewedDuringASlowList(t *testing.T) {
	t.Parallel()
	renewed, listed := make(chan int, 1000), make(chan int, 1)
	var renewal int
	d := &fakeDriver{onList: func() ([]job, error) { renewal = <-renewed; return nil, nil }}
	l := newTestLauncher(t, d, func(req client.SyncPoolRequest) (int, *client.NewLaunch) {
		if req.Listed {
			listed <- req.Sequence
		} else if req.TokenSeed == "" {
			renewed <- req.Sequence
		}
		return 200, nil
	})
	l.renewEvery = 50 * time.Millisecond
	if err := l.step(t.Context(), true); err != nil || <-listed <= renewal {
		t.Errorf("the list would count as a delayed duplicate: %v", err)
	}
}

func TestLostReplyKeepsTheTokenAndTheReport(t *testing.T) {
	t.Parallel()
	requests := make(chan client.SyncPoolRequest, 100)
	d := &fakeDriver{onList: func() ([]job, error) { return nil, nil }}
	l := newTestLauncher(t, d, func(req client.SyncPoolRequest) (int, *client.NewLaunch) {
		if req.Sequence%2 == 1 {
			return 500, nil
		}
		if requests <- req; req.Sequence == 2 {
			return 200, &client.NewLaunch{Number: 1, JobName: "p-1"}
		}
		return 200, nil
	})
	_ = l.step(t.Context(), true)
	seed := l.seed
	for range 3 {
		_ = l.step(t.Context(), true)
	}
	if first, second := <-requests, <-requests; first.TokenSeed != seed || second.TokenSeed == seed || second.Submitted != 1 || !slices.Equal(d.calls, []string{"start p-1"}) {
		t.Errorf("%+v\n%+v\n%v", first, second, d.calls)
	}
}

func TestReportOfManyEndedJobsStaysSmall(t *testing.T) {
	t.Parallel()
	var jobs []job
	for n := range pools.MaxPoolWorkers {
		jobs = append(jobs, job{Name: fmt.Sprint("p-", n), ID: fmt.Sprint(n), State: pools.JobExited, Reason: strings.Repeat("r", 5000)})
	}
	l := newTestLauncher(t, &fakeDriver{onList: func() ([]job, error) { return slices.Clone(jobs), nil }}, nil)
	for range 10 {
		if data, _ := json.Marshal(l.list(t.Context())); len(data) > 500_000 {
			t.Fatalf("%d bytes", len(data))
		}
	}
}

func TestJobsOfAnArchivedWorkspaceAreStopped(t *testing.T) {
	t.Parallel()
	d := &fakeDriver{onList: func() ([]job, error) {
		return []job{{Name: "p-1", ID: "7", State: pools.JobPending}, {Name: "other", ID: "8", State: pools.JobRunning}}, nil
	}}
	l := newTestLauncher(t, d, func(client.SyncPoolRequest) (int, *client.NewLaunch) { return 404, nil })
	if err := l.Run(t.Context()); err == nil || !slices.Equal(d.calls, []string{"stop 7"}) {
		t.Errorf("%v, %v", err, d.calls)
	}
}

func TestLeaseIsReleasedIfTheFirstRequestIsInterrupted(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	stopped, released := make(chan struct{}), make(chan bool, 1)
	defer close(stopped)
	l := newTestLauncher(t, &fakeDriver{}, func(req client.SyncPoolRequest) (int, *client.NewLaunch) {
		if interrupt(); req.Release {
			released <- true
		} else {
			<-stopped
		}
		return 200, nil
	})
	l.reply = client.SyncPoolResponse{}
	if err := l.Run(ctx); err != nil || len(released) == 0 {
		t.Errorf("the lease was not released: %v", err)
	}
}
