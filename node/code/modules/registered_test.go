package modules

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// A definition that causes a panic is refused, and the stack is logged.
func TestPanicInDefinitionCheck(t *testing.T) {
	log, logged := testkit.Logger()
	err := recoverCheck(log, func(protocol.Target) error { panic("injected") })(protocol.Target{Module: "m", Name: "f"})
	if err == nil || !strings.Contains(logged.String(), "m/f") || !strings.Contains(logged.String(), "TestPanicInDefinitionCheck") {
		t.Errorf("%v, log: %s", err, logged)
	}
}

// Whatever a module declares, the node accepts it or returns an error.
func FuzzDefinition(f *testing.F) {
	for _, text := range []string{
		`{"module":"m","name":"f","type":"workflow","parameters":[{"name":"a","default":"1","schema":{"type":"integer"}}],"schedule":{"cron":"0 0 1 11 *"}}`,
		`{"module":"m","name":"f","type":"task","needs":{"gpu":0.5},"concurrency":[{"name":"a","limit":3,"params":[{"index":0}],"rate":{"count":1,"period":60000}}]}`,
		`{"module":"m","name":"f","type":"workflow","cache":{"params":[0],"max_age_ms":1},"retries":{"limit":1,"backoff_min_ms":1},"limits":{"memory":1},"watch":{"paths":["a"]}}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var target protocol.Target
		if json.Unmarshal(data, &target) != nil {
			return
		}
		log, logged := testkit.Logger()
		_ = recoverCheck(log, CheckTarget)(target)
		if logged.Len() > 0 {
			t.Error(logged)
		}
	})
}

// Workflows registered in the original format have their options only in the definition. The
// options are added before anything is submitted.
func TestMigrateOptions(t *testing.T) {
	store := state.New()
	scratch := store.Scratch()
	put := func(rows ...state.Row) {
		if err := scratch.Try(func(tx *state.Tx) error {
			for _, row := range rows {
				tx.Put(row)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	const plain, durable = `{"parameters":[],"waitFor":[],"requires":{}}`, `{"parameters":[],"waitFor":[],"delay":7,"requires":{"gpu":["yes"]},"durable":true}`
	put(&state.Workflow{Workspace: "W1", Module: "m", Name: "a", Definition: []byte(plain)}, &state.Workflow{Workspace: "W1", Module: "m", Name: "b", Definition: []byte(durable)},
		&state.Workflow{Workspace: "W1", Module: "n", Name: "a", Definition: []byte(plain)},
		&state.Workflow{Workspace: "W2", Module: "m", Name: "b", Definition: []byte(durable), Options: state.Options{Durable: true}})
	requests := MigrateOptions(scratch.View())
	if len(requests) != 1 {
		t.Fatalf("%d requests", len(requests))
	}
	r := requests[0].(*deployments.RegisterManifests)
	if r.Workspace != "W1" || r.Modules[0].Module != "m" || len(r.Modules[0].Workflows) != 2 {
		t.Fatalf("registered %+v", r)
	}
	if w := r.Modules[0].Workflows[1]; string(w.Definition) != durable || !w.Options.Durable || w.Options.Delay != 7 || w.Options.Requires.Canonical() != "gpu:yes;" {
		t.Errorf("registered %+v", w)
	}
}
