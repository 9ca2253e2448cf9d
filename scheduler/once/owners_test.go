package once_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// The caller is m/task. The run of the key's owner is no longer stored.
func TestOnceKeyBelongsToItsFunction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		module, target string
		status         state.OnceStatus
		isRefused      bool
	}{
		"same function":                 {"m", "task", state.OnceSucceeded, false},
		"other function":                {"m", "ship", state.OnceSucceeded, true},
		"other function has failed":     {"m", "ship", state.OnceFailed, true},
		"same name in another module":   {"mail", "task", state.OnceSucceeded, true},
		"renamed":                       {"m", "gone", state.OnceSucceeded, false},
		"moved":                         {"gone", "task", state.OnceSucceeded, false},
		"refused":                       {"m", "ship", state.OnceRefused, false},
		"undone":                        {"m", "ship", state.OnceUndone, false},
		"recorded by a user":            {"m", "", state.OnceSucceeded, false},
		"stored without a module":       {"", "task", state.OnceSucceeded, false},
		"other one without a module":    {"", "ship", state.OnceSucceeded, true},
		"renamed one without a module":  {"", "gone", state.OnceSucceeded, false},
		"in another deployment":         {"shop", "ship", state.OnceSucceeded, true},
		"renamed in another deployment": {"shop", "gone", state.OnceSucceeded, false},
		"in an old version of another":  {"shop", "old", state.OnceSucceeded, false},
		"in a deployment without nodes": {"idle", "ship", state.OnceSucceeded, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			call := r.OK(rig.Call("S1", r.StartRoot(), 1)).ExecutionID
			w := r.Execution(call).Workspace
			session := *r.Store.View().Session("S1")
			session.Targets = []state.DeclaredTarget{
				{Module: "m", Name: "task"},
				{Module: "m", Name: "ship"},
				{Module: "mail", Name: "task"},
				{Module: "shop", Name: "old", Code: "shop@1"},
				{Module: "shop", Name: "ship", Code: "shop@2"},
			}
			r.Write(&session)
			for _, name := range []string{"shop", "idle"} {
				version := state.DeployedVersion{Number: 2, Code: name + "@2", Modules: []string{name}}
				r.Write(&state.Deployment{
					Workspace:     w,
					Name:          name,
					ServedModules: version.Modules,
					Versions:      []state.DeployedVersion{version},
				})
			}
			k := &state.OnceKey{Workspace: w, Key: "k", Status: c.status, UsedAt: r.Now}
			k.Module = c.module
			k.Target = c.target
			k.Value = &state.Value{Data: []byte("1")}
			if c.target != "" {
				k.Execution = "Rgone:2:1"
			}
			r.Write(k)
			if c.isRefused {
				r.Refused(once.CodeOnceRefused, r.Claim(call))
			} else {
				r.OK(r.Claim(call))
			}
		})
	}
}
