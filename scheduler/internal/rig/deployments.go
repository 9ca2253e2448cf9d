package rig

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Deployment returns a request that deploys a version of "shop" with module m. Its bundle is named
// after its content.
func Deployment(workspace, bundle string, expectedVersion int) *deployments.Deploy {
	return &deployments.Deploy{Workspace: workspace, Name: "shop", Expects: expectedVersion, BlobKey: bundle, Size: 1, Imports: []string{"m"}, Modules: []core.ModuleManifest{Module("m", "flow "+bundle)}}
}

// ServeBundles makes a session serve the rig's targets with the code of the given bundles.
func (r *Rig) ServeBundles(session, workspace string, bundles ...string) {
	servedClasses := map[state.Class]bool{}
	for _, b := range bundles {
		code := state.CodeID("shop", b, []string{"m"}, nil)
		servedClasses[state.Class{Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow, Code: code}] = true
		servedClasses[state.Class{Workspace: workspace, Module: "m", Target: "send", Type: state.TypeWorkflow, Code: code}] = true
		servedClasses[state.Class{Workspace: workspace, Module: "m", Target: "task", Type: state.TypeTask, Code: code}] = true
	}
	r.Soft.Sessions[session] = query.SoftSession{Serves: servedClasses}
}

// Bundle returns the bundle that holds the code of an execution.
func (r *Rig) Bundle(execution string) string {
	r.Helper()
	e := r.Execution(execution)
	_, v := r.Store.View().DeploymentByCode(e.Workspace, e.Code)
	if v == nil {
		return e.Code
	}
	return v.BlobKey
}

func SetEnv(workspace, name, value string) *deployments.ChangeEnv {
	return &deployments.ChangeEnv{Workspace: workspace, Set: []state.EnvVar{{Name: name, Value: value}}}
}

// Env returns the variables of an execution.
func (r *Rig) Env(execution string) string {
	r.Helper()
	e := r.Execution(execution)
	vars, ok := r.Store.View().Env(e.Workspace, e.EnvRevision)
	if !ok {
		return "expired"
	}
	return fmt.Sprint(vars)
}

func Module(name string, flows ...string) core.ModuleManifest {
	m := core.ModuleManifest{Module: name}
	for _, f := range flows {
		name, definition, _ := strings.Cut(f, " ")
		m.Workflows = append(m.Workflows, core.WorkflowDefinition{Name: name, Definition: []byte(definition)})
	}
	return m
}
