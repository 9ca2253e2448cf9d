package alerting

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/node/testkit"
)

func TestProjectWideAlertsFindTheirWorkflow(t *testing.T) {
	t.Parallel()
	store, _ := testkit.Store(t, &state.Workspace{ID: "W1", Project: "p", Name: "c"}, &state.Workspace{ID: "W2", Project: "p", Name: "b"},
		&state.Workspace{ID: "W3", Project: "p", Name: "a"}, &state.Workspace{ID: "W4", Project: "other", Name: "a"},
		&state.Workflow{Workspace: "W1", Module: "ops", Name: "page"}, &state.Workflow{Workspace: "W2", Module: "ops", Name: "page"},
		&state.Workflow{Workspace: "W4", Module: "ops", Name: "call"})
	for target, want := range map[string]string{"page": "W2", "call": ""} {
		got := ""
		if w := findWorkflowWorkspace(store.View(), "p", "ops", target); w != nil {
			got = w.ID
		}
		if got != want {
			t.Errorf("%s runs in %q, want %q", target, got, want)
		}
	}
}

func TestRemovedWorkflowGetsNoNotification(t *testing.T) {
	t.Parallel()
	store, _ := testkit.Store(t, &state.Workspace{ID: "W", Project: "p", Name: "w"})
	n := &Notifier{handlerStarts: make(chan struct{}, 1)}
	n.cfg.Store = store
	n.cfg.LeaderClock = func() (func() int64, error) { return nil, nil }
	destination := notify.Address{Module: "ops", Target: "page"}
	err := n.startForNotification(t.Context(), &state.Alert{Workspace: "W"}, destination, &state.Notification{})
	if err == nil || !strings.Contains(err.Error(), "cannot start") {
		t.Errorf("got %v", err)
	}
}
