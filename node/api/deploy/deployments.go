package deploy

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/settings"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func Deployments(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Deployment, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	return NewDeploymentsDoc(s, snap.View, workspace), nil
}

func NewDeploymentsDoc(s *base.Service, v *state.View, workspace string) map[string]apitype.Deployment {
	doc := map[string]apitype.Deployment{}
	executionCounts := v.CodeInUse(workspace)
	for d := range v.Deployments(workspace) {
		doc[d.Name] = newDeploymentDoc(v, d, executionCounts, s.Modules.CodeHosts(v.Workspace(workspace), d.Current().Code))
	}
	for code, demand := range v.CodeDemand(workspace) {
		if d, version := v.DeploymentByCode(workspace, code); d != nil && demand.Queued {
			versions := doc[d.Name].Versions
			i := slices.IndexFunc(versions, func(entry apitype.DeploymentVersion) bool { return entry.Version == version.Number })
			versions[i].ImportErrors = oldCodeErrors(s, v, workspace, code)
		}
	}
	return doc
}

// oldCodeErrors returns why nodes and workers cannot import old code, by their names.
func oldCodeErrors(s *base.Service, v *state.View, workspace, code string) map[string]string {
	reasons := map[string]string{}
	for _, host := range s.Modules.CodeHosts(v.Workspace(workspace), code) {
		reasons[host.Name] = host.ImportError
	}
	for worker := range workflows.DeployedWorkers(v, workspace) {
		reasons[worker.NodeName] = worker.Report.Errors[code]
	}
	maps.DeleteFunc(reasons, func(_, reason string) bool { return reason == "" || strings.HasPrefix(reason, apitype.EnvImportFailed) })
	for name, reason := range reasons {
		reasons[name] = NewVersionAdvice.ReplaceAllString(reason, "")
	}
	return reasons
}

// NewVersionAdvice matches the remedies in import errors that help only the current version.
var NewVersionAdvice = regexp.MustCompile(`(: deploy it again|\. If \w+ is a package, list |\. Set it with 'coflux env set).*`)

func newDeploymentDoc(v *state.View, d *state.Deployment, executionCounts map[string]int, hosts []apitype.DeploymentHost) apitype.Deployment {
	current := d.Current()
	doc := apitype.Deployment{Version: current.Number, Modules: apitype.OrEmpty(d.ServedModules), TakenOver: len(d.ServedModules) < len(current.Modules), Script: d.Script, Nodes: map[string]string{}, Unmet: []string{}}
	for version := range v.Versions(d) {
		entry := apitype.DeploymentVersion{Version: version.Number, Bundle: version.BlobKey, Size: version.Size, Modules: apitype.OrEmpty(version.Modules),
			Environment: json.RawMessage("null"), CreatedAt: version.At, CreatedBy: apitype.OrNil(version.By), Executions: executionCounts[version.Code], Repair: version.Repair, Git: (*apitype.GitCommit)(version.Git)}
		entry.Settings = settings.Document(version.Settings)
		if version.Environment != nil {
			entry.Environment = version.Environment
		}
		if version.From > 0 {
			entry.From = &version.From
		}
		executionCounts[version.Code] = 0 // count executions only for the newest version with this code
		doc.Versions = append(doc.Versions, entry)
	}
	if !d.Active() {
		return doc
	}
	doc.Started = startedRuns(v, d, 0)
	doc.Unmet = apitype.OrEmpty(why.UnmetRequirements(v, d.Workspace, current.Code))
	doc.MissingSecrets = stateapi.MissingSecrets(v, d.Workspace, current.Code)
	for _, host := range hosts {
		doc.Nodes[host.Name] = cmp.Or(host.ImportError, apitype.WorkerImporting)
		if host.OnDemand {
			doc.Nodes[host.Name] = host.ImportError
		}
		if host.IsSuspect {
			doc.Nodes[host.Name] = cmp.Or(host.ImportError, "it is not responding")
		}
		if strings.HasPrefix(host.ImportError, apitype.EnvImportFailed) {
			continue
		}
		for s := range v.SessionsByNode(host.ID) {
			if s.State != state.SessionLost && s.Workspace == d.Workspace && s.HasCode(current.Code) {
				doc.Nodes[host.Name] = ""
			}
		}
	}
	doc.Workers = map[string]string{}
	for s := range workflows.DeployedWorkers(v, d.Workspace) {
		if doc.Workers[s.NodeName] = s.Report.Errors[current.Code]; !s.HasCode(current.Code) && mustInstall(v, s, current.Code) {
			doc.Workers[s.NodeName] = cmp.Or(doc.Workers[s.NodeName], apitype.WorkerImporting)
		}
	}
	return doc
}

// commitPattern matches a SHA-1 or SHA-256 hash.
var commitPattern = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

func Deploy(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.DeployRequest) (*apitype.Deployed, error) {
	q, err := newDeploy(r, b, req)
	if err != nil {
		return nil, err
	}
	return deployVersion(s, w, r, q, req.ChangeKeys)
}

// newDeploy validates a request, and returns the scheduler's request without the results of the import.
func newDeploy(r *http.Request, b *fields.Object, req *apitype.DeployRequest) (*deployments.Deploy, error) {
	q := &deployments.Deploy{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name,
		BlobKey: req.Bundle, By: base.PrincipalFromContext(r.Context()).Label(), Expects: req.Expects, Imports: req.Modules, Environment: req.Environment,
		Replace: req.Replace, Script: req.Script, Repair: req.Repair,
		NeedsDefaults:  true,
		ConfirmRenames: req.ConfirmRenames, CarryOver: req.CarryOver}
	if q.Git = (*state.GitCommit)(req.Git); q.Git != nil && !commitPattern.MatchString(q.Git.Commit) {
		b.Invalid("git", "an object whose commit is a full Git hash")
	}
	if len(q.Imports) == 0 && len(q.Environment) == 0 {
		b.Missing("modules")
	}
	for _, m := range q.Imports {
		if len(m) > fields.MaxName || !fields.ModuleName.MatchString(m) {
			b.Invalid("modules", "module names, as in import statements")
		}
	}
	if q.BlobKey != "" && blob.CheckKey(q.BlobKey) != nil {
		b.Invalid("bundle", "a blob key: the SHA-256 of its content, as 64 hex digits")
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	var err error
	q.Settings, err = settings.Parse(req.Settings)
	return q, err
}

func Rollback(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RollbackRequest) (*apitype.Deployed, error) {
	q := &deployments.Deploy{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name,
		By: base.PrincipalFromContext(r.Context()).Label(), Expects: req.Expects, From: req.Version, KeepQueued: req.KeepQueued}
	q.MovesStarted = *cmp.Or(req.MoveStarted, new(!req.KeepQueued))
	if q.MovesStarted && req.KeepQueued {
		b.Invalid("moveStarted", "false with keepQueued, because it also moves the queued runs")
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return nil, err
	}
	d := snap.View.Deployment(q.Workspace, q.Name)
	if d == nil {
		return nil, base.NotFound("deployment", q.Name)
	}
	if q.Expects == 0 {
		q.Expects = d.Current().Number
	}
	version := runs.OlderVersion(snap.View, d, q.From)
	if version == nil {
		refusal := &apitype.Error{Code: core.CodeNotFound, Message: "no older version of " + q.Name + " is retained"}
		if q.From != 0 {
			refusal.Message = "version " + base.Decimal(q.From) + " of " + q.Name + " is no longer retained or is already the current version"
		}
		refusal.Hint = "'coflux deployments' lists the retained versions"
		return nil, refusal
	}
	q.From, q.BlobKey, q.Imports, q.Environment = version.Number, version.BlobKey, version.Imports, version.Environment
	q.Git = version.Git
	q.Settings = version.Settings
	if b.Decode(&req.RenameOptions); b.Err() != nil {
		return nil, b.Err()
	}
	q.ConfirmRenames, q.CarryOver = req.ConfirmRenames, req.CarryOver
	if !req.ChangeVariables && !q.IsDecided(snap.View) {
		if err := checkSameVariables(snap.View, q); err != nil {
			return nil, err
		}
	}
	deployed, err := deployVersion(s, w, r, q, req.ChangeKeys)
	if err != nil {
		return nil, err
	}
	if q.MovesStarted {
		moveAfterRollback(s, w, r, q, deployed)
	}
	return deployed, nil
}

func addWarning(deployed *apitype.Deployed, warning string) {
	deployed.Warnings = new(append(*cmp.Or(deployed.Warnings, &[]string{}), warning))
}

func RemoveDeployment(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RemoveDeploymentRequest) error {
	q := &deployments.RemoveDeployment{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// deployVersion imports the code of a version on this node and, if that succeeds, makes the version
// current. changeKeys names the functions whose once= option may change.
func deployVersion(
	s *base.Service, w http.ResponseWriter, r *http.Request, q *deployments.Deploy, changeKeys []string,
) (*apitype.Deployed, error) {
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return nil, err
	}
	if err := q.CheckUpToDate(snap.View); err != nil {
		return nil, err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	modules, size, release, err := s.Modules.TryCode(ctx, snap.View.Workspace(q.Workspace), trialCode(snap.View, q))
	if err == nil {
		q.Digests = codeDigests(ctx, s, snap.View, q)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.DecideTimeout + base.ReplyTimeout)) // also needed to send an error
	if err != nil {
		return nil, err
	}
	defer release()
	q.Modules, q.Size, q.PackagesOnly = modules, size, len(q.Imports) == 0
	q.PauseSchedules = s.PauseSchedules && q.HasSchedules()
	before, err := s.State.Read(r.Context(), true) // more runs were queued during the import
	if err != nil {
		return nil, err
	}
	code := state.CodeID(q.Name, q.BlobKey, q.Imports, q.Environment)
	keyChanges, keyWarnings := s.Modules.CompareKeys(before.View, q.Workspace, q.Name, code)
	if err := checkKeyChanges(keyChanges, changeKeys); err != nil {
		return nil, err
	}
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	if err := s.WaitApplied(r.Context(), w); err != nil {
		return nil, err
	}
	deployed := &apitype.Deployed{Name: q.Name, Version: reply.Version}
	warnings := slices.Concat(
		s.Modules.ImportWarnings(q.Workspace, code),
		keyWarnings,
		schedules.DeclaredNotes(q.Modules),
	)
	warnings = append(warnings, alertWarnings(before.View, q)...)
	// The version is current, so a failed read must not fail the request.
	if after, err := s.State.Read(r.Context(), true); err == nil {
		deployed.Resumed = resumedBetween(snap.View, after.View, q.Workspace)
		deployed.Queued = queuedRuns(before.View, after.View, q.Workspace, q.Name)
		if changes := deployments.SettingChanges(before.View, after.View, q.Workspace); len(changes) > 0 {
			deployed.Settings = new(settings.ChangeDocuments(changes))
		}
		deployed.Notes = defaultsNotes(before.View, after.View, q)
		// A repeated request has derived q.From from the state after the rollback.
		if d := after.View.Deployment(q.Workspace, q.Name); q.From != 0 && d != nil && d.Current().Number == reply.Version {
			if deployed.From = d.Current().From; deployed.From != 0 {
				deployed.Withdrawn = reply.Version - 1
			}
			deployed.Started = startedRuns(after.View, d, min(q.From, cmp.Or(deployed.From, q.From)))
		}
	}
	if len(warnings) > 0 {
		deployed.Warnings = &warnings
	}
	return deployed, nil
}

// checkKeyChanges refuses the changes of once= options that a request does not name.
func checkKeyChanges(changes map[string]string, accepted []string) error {
	maps.DeleteFunc(changes, func(function, _ string) bool { return slices.Contains(accepted, function) })
	if len(changes) == 0 {
		return nil
	}
	reasons := strings.Join(slices.Sorted(maps.Values(changes)), ", and ")
	return &apitype.Error{
		Code:    apitype.CodeKeysChanged,
		Message: "recorded effects could run again, because " + reasons,
		Hint:    "restore the once= option, or name the function in changeKeys, or with --change-key",
		Details: changes,
	}
}

// resumedBetween returns the schedules and triggers that are removed in before but not in after, or
// nil if there are none.
func resumedBetween(before, after *state.View, workspace string) *apitype.Resumed {
	resumed := &apitype.Resumed{Schedules: []string{}, Triggers: []string{}}
	for s := range after.Schedules(workspace) {
		if old := before.Schedule(workspace, s.Name); old != nil && old.Removed && !s.Removed {
			resumed.Schedules = append(resumed.Schedules, s.Name)
		}
	}
	for t := range after.Triggers(workspace) {
		if old := before.Trigger(workspace, t.Name()); old != nil && old.Removed && !t.Removed {
			resumed.Triggers = append(resumed.Triggers, t.Name())
		}
	}
	if len(resumed.Schedules)+len(resumed.Triggers) == 0 {
		return nil
	}
	return resumed
}
