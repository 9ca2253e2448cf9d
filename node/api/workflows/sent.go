package workflows

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// pythonRelease matches a Python release without its patch number.
var pythonRelease = regexp.MustCompile(`^\d{1,2}\.\d{1,3}$`)

// maxDigest is the maximum length of the digest and the process group of sent code.
const maxDigest = 64

func checkPython(release string) error {
	if !pythonRelease.MatchString(release) {
		return base.Invalid("python", "invalid", "field python must be a release without its patch number, such as 3.12")
	}
	return nil
}

// resolveRuntime returns the runtime with the current version of its deployment.
func resolveRuntime(v *state.View, workspace string, r apitype.Runtime) (state.Runtime, error) {
	runtime := state.Runtime{Python: r.Python}
	if r.Deployment != "" {
		d := v.Deployment(workspace, r.Deployment)
		if d == nil || !d.Active() {
			return runtime, &apitype.Error{Code: core.CodeNotFound, Message: "this workspace has no active deployment " + r.Deployment, Hint: "'coflux deployments' lists them"}
		}
		runtime.Code = d.Current().Code
	}
	return runtime, checkPython(r.Python)
}

// CheckRuntime lists the nodes that can run a client's code.
func CheckRuntime(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CheckRuntimeRequest) (*apitype.RuntimeHosts, error) {
	_, hosts, err := findRuntime(s, w, r, req.WorkspaceID, req.Runtime)
	return hosts, err
}

// findRuntime resolves the runtime of a request and returns it with the nodes that have it.
func findRuntime(s *base.Service, w http.ResponseWriter, r *http.Request, workspace string, requested apitype.Runtime) (state.Runtime, *apitype.RuntimeHosts, error) {
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return state.Runtime{}, nil, err
	}
	runtime, err := resolveRuntime(snap.View, workspace, requested)
	if err != nil {
		return runtime, nil, err
	}
	hosts, err := runtimeHosts(s, snap.View, snap.View.Workspace(workspace), runtime)
	return runtime, hosts, err
}

// runtimeHosts returns the nodes that have a runtime, or an error that explains why no node has it.
func runtimeHosts(s *base.Service, v *state.View, workspace *state.Workspace, runtime state.Runtime) (*apitype.RuntimeHosts, error) {
	doc := &apitype.RuntimeHosts{Skipped: map[string]string{}}
	hint := query.ServeAdvice(workspace.Name) + ", or use another workspace"
	hosts := s.Modules.CodeHosts(workspace, runtime.Code)
	hosts = slices.DeleteFunc(hosts, func(host apitype.DeploymentHost) bool { return host.IsSuspect })
	for worker := range DeployedWorkers(v, workspace.ID) {
		hosts = append(hosts, apitype.DeploymentHost{Name: worker.NodeName, ImportError: worker.Report.Errors[runtime.Code], Python: worker.SentPython(), Slots: worker.Slots})
	}
	for p := range v.Pools(workspace.ID) {
		switch python := pools.PoolPython(p); {
		case p.Launcher == "" || p.Disabled || p.Spec.Check:
		case python == "": // it has had no worker yet, and launches for any version
			doc.Slots += pools.SpareSlots(v, p)
		default:
			hosts = append(hosts, apitype.DeploymentHost{Name: "pool " + p.Name, Python: python, Slots: max(pools.SpareSlots(v, p), p.Spec.Slots)})
		}
	}
	for _, host := range hosts {
		switch {
		case host.Python != runtime.Python:
			doc.Skipped[host.Name] = "has Python " + host.Python
			hint = "run this program with Python " + host.Python + ", or start the nodes with --python set to an interpreter of version " + runtime.Python
			hint += ". With deployment=, calls use the Python of that deployment, which its project may select"
		case host.ImportError != "":
			doc.Skipped[host.Name] = "lacks the deployment (" + host.ImportError + ")"
			hint = "'coflux deployments' shows the state of each node"
		default:
			doc.Nodes, doc.Slots = append(doc.Nodes, host.Name), doc.Slots+host.Slots
		}
	}
	if slices.Sort(doc.Nodes); len(doc.Nodes) > 0 {
		return doc, nil
	}
	message := "no node in workspace " + workspace.Name + " can run code from Python " + runtime.Python
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(doc.Skipped)) {
		reasons = append(reasons, "node "+name+" "+doc.Skipped[name])
	}
	if len(reasons) > 0 {
		message += " (" + strings.Join(reasons, ", ") + ")"
	}
	return nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: message, Hint: hint}
}

// parseCalls converts calls from a client. Their blobs must exist, and are protected from garbage
// collection until steps refer to them.
func parseCalls(ctx context.Context, s *base.Service, runtime state.Runtime, docs []apitype.Call) ([]calls.SubmitStep, error) {
	steps, blobs := make([]calls.SubmitStep, len(docs)), map[string]bool{}
	parseValue := func(text string) (state.Value, error) {
		a, ok := bind.FromPython(text)
		if !ok {
			return state.Value{}, invalidCall("its values must be encoded as the Python client encodes them")
		}
		for key := range state.BlobKeys(a.Extra) {
			blobs[key] = true
		}
		return values.StoreArgumentUnchecked(ctx, s, a)
	}
	for i, call := range docs {
		var code *state.SentCode
		if c := call.Code; c != nil {
			if max(len(c.Digest), len(c.CacheDigest), len(c.ProcessGroup)) > maxDigest {
				return nil, invalidCall("its digest or process group is too long")
			}
			program, err := parseValue(c.Program)
			if err != nil {
				return nil, err
			}
			code = &state.SentCode{ID: state.SentCodeID(runtime, state.Declaration{}), Program: program, Digest: c.Digest, CacheDigest: c.CacheDigest, ProcessGroup: c.ProcessGroup}
		}
		step, err := s.ParseCall(call.Options, code)
		if err != nil {
			return nil, invalidCall(err.Error())
		}
		for _, name := range []string{step.Module, step.Target} {
			if len(name) > fields.MaxName || !fields.PlainText.MatchString(name) {
				return nil, invalidCall("its module and name must be 1 to " + base.Decimal(fields.MaxName) + " printable characters")
			}
		}
		for _, text := range call.Arguments {
			argument, err := parseValue(text)
			if err != nil {
				return nil, err
			}
			step.Arguments = append(step.Arguments, argument)
		}
		step.Number = call.Number
		steps[i] = *step
	}
	if len(blobs) == 0 {
		return steps, nil
	}
	return steps, s.Blobs.Hold(ctx, slices.Sorted(maps.Keys(blobs)))
}

func invalidCall(reason string) error {
	return &apitype.Error{Code: core.CodeBadRequest, Message: "a call is invalid: " + reason}
}

// SubmitCode starts a run of a workflow whose code is in the request.
func SubmitCode(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SubmitCodeRequest) (*apitype.SubmitWorkflowResponse, error) {
	runtime, _, err := findRuntime(s, w, r, req.WorkspaceID, req.Runtime)
	if err != nil {
		return nil, err
	}
	steps, err := parseCalls(r.Context(), s, runtime, []apitype.Call{req.Call})
	if err != nil {
		return nil, err
	}
	call := steps[0]
	if call.Type != state.TypeWorkflow || call.Sent == nil {
		return nil, invalidCall("it must be a call of a workflow, with its code")
	}
	q := &core.SubmitRun{RequestID: req.RequestID, Workspace: req.WorkspaceID, Module: call.Module, Target: call.Target, Arguments: call.Arguments,
		Options: call.Options, IdempotencyKey: req.IdempotencyKey, Labels: req.Labels, Tenant: req.Tenant, Sent: call.Sent, Trace: TraceContext(r)}
	q.Memo, q.Priority = call.Memo != nil && call.Memo.All, req.Priority
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.SubmitWorkflowResponse{RunID: reply.RunID, StepID: reply.StepID, ExecutionID: reply.ExecutionID, WorkspaceID: req.WorkspaceID}, nil
}
