package backlog

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// This file counts and moves the started runs on the versions that a rollback has passed.

// Comparison says how the functions of some code differ in the code To.
type Comparison struct {
	From, To string
	Changes  []state.FunctionChange `codec:",omitempty"`
}

func (c Comparison) row(workspace string) *state.CodeMove {
	return &state.CodeMove{Workspace: workspace, From: c.From, To: c.To, Changes: c.Changes}
}

// PassedVersions returns the newest version with each code that a rollback to a version passes, by code ID.
func PassedVersions(v *state.View, deployment *state.Deployment, restored int) map[string]*state.DeployedVersion {
	passed := map[string]*state.DeployedVersion{}
	for version := range v.Versions(deployment) {
		if restored == 0 || version.Number <= restored {
			break
		}
		if version.Code != deployment.Current().Code && passed[version.Code] == nil {
			passed[version.Code] = version
		}
	}
	return passed
}

// LeftVersions is like PassedVersions. If restored is 0, it applies to the newest rollback, even if other
// versions have followed it. If it is the current version, all others are left.
func LeftVersions(v *state.View, deployment *state.Deployment, restored int) map[string]*state.DeployedVersion {
	if restored == deployment.Current().Number {
		return PassedVersions(v, deployment, -1)
	}
	if restored != 0 {
		return PassedVersions(v, deployment, restored)
	}
	for rollback := range v.Versions(deployment) {
		if rollback.From != 0 {
			passed := PassedVersions(v, deployment, rollback.From)
			maps.DeleteFunc(passed, func(_ string, version *state.DeployedVersion) bool { return version.Number >= rollback.Number })
			return passed
		}
	}
	return nil
}

// WithdrawCode makes all steps leave some code of a deployment for the current code, as far as they
// can: those that wait now, and later attempts and calls. It is idempotent.
type WithdrawCode struct {
	Workspace, Deployment string
	Comparison            Comparison
}

func (r *WithdrawCode) Decide(d *core.Decision) (core.NoResponse, error) {
	deployment := d.Deployment(r.Workspace, r.Deployment)
	if deployment == nil || deployment.Current().Code != r.Comparison.To {
		return core.NoResponse{}, &core.Error{Code: core.CodeConcurrentDeploy,
			Message: r.Deployment + " has changed in the meantime", Hint: "see 'coflux deployments'"}
	}
	for _, earlier := range slices.Collect(d.CodeMoves(r.Workspace, r.Comparison.From)) {
		if earlier.Withdrawn {
			d.Delete(earlier)
		}
	}
	move := r.Comparison.row(r.Workspace)
	move.Withdrawn = true
	d.Put(move)
	d.Put(newMoveSweep(d, deployment, nil))
	return core.NoResponse{}, nil
}

// EndMoves deletes the moves that a new version of a deployment contradicts, and those of code that
// is no longer retained.
func EndMoves(d *core.Decision, deployment *state.Deployment, withdrawn []string) {
	isRetained := func(code string) bool {
		_, version := d.DeploymentByCode(deployment.Workspace, code)
		return version != nil
	}
	for _, move := range slices.Collect(d.CodeMoves(deployment.Workspace)) {
		isReversed := move.From == deployment.Current().Code || slices.Contains(withdrawn, move.To)
		if isReversed || !isRetained(move.From) || !isRetained(move.To) {
			d.Delete(move)
		}
	}
}

// Started counts the runs with unfinished steps on the versions that a rollback has passed.
type Started struct {
	Versions []int
	// Movable counts the runs that need WithdrawCode or a replay, and Moving those whose next attempts
	// move. Each run is counted once, in Staying if any of its steps stays.
	Movable, Moving int
	Staying         []StayingRuns
	// Changed names the functions whose later calls by the moving runs may stay.
	Changed []string
}

// CountStarted covers the LeftVersions, without the runs that move because they have
// not started. It reads every unfinished execution, so decisions must not call it.
func CountStarted(v *state.View, deployment *state.Deployment, restored int) (s Started) {
	passed := LeftVersions(v, deployment, restored)
	if len(passed) == 0 {
		return s
	}
	m, sweep := NewMover(v), v.Sweep(moveSweepID(deployment))
	var runs []string
	versions, obstacles := map[int]bool{}, map[string]*core.Error{}
	for e := range v.Unfinished(deployment.Workspace) {
		version := passed[state.DeployedCode(e.Code)]
		if version == nil || sweep != nil && m.isSwept(sweep, e) {
			continue
		}
		if isPendingRoot(e) && e.Attempt == 1 && m.isUnstarted(e) {
			continue // CountBacklog counts it
		}
		versions[version.Number] = true
		earlier, isCounted := obstacles[e.Run]
		if !isCounted {
			runs = append(runs, e.Run)
		}
		if obstacle := m.startedObstacle(e); earlier == nil || earlier == errNeedsReplay && obstacle != nil {
			obstacles[e.Run] = obstacle
		}
	}
	for _, run := range runs {
		switch obstacle := obstacles[run]; obstacle {
		case nil:
			s.Moving++
		case errNeedsReplay:
			s.Movable++
		default:
			s.Staying = addStaying(s.Staying, run, obstacle)
		}
	}
	s.Versions = slices.Sorted(maps.Keys(versions))
	for code, version := range passed {
		if move := v.Withdrawal(deployment.Workspace, code); move != nil && versions[version.Number] && s.Moving > 0 {
			s.Changed = append(s.Changed, changedFunctions(move)...)
		}
	}
	s.Changed = slices.Compact(slices.Sorted(slices.Values(s.Changed)))
	return s
}

func changedFunctions(move *state.CodeMove) (names []string) {
	for _, c := range move.Changes {
		if c.Missing || c.Once || c.Parameters {
			names = append(names, c.Module+"/"+c.Name)
		}
	}
	return names
}

// startedObstacle is like stepObstacle, but also returns errNeedsReplay for code that is not withdrawn.
func (m *Mover) startedObstacle(e *state.Execution) *core.Error {
	if state.IsSent(e.Code) {
		return core.Refuse(CodeSameVersion, "its code is from a notebook or script, and keeps the packages that it started with")
	}
	move := m.moveOf(e)
	if move == nil {
		return errNeedsReplay
	}
	return m.stepObstacle(e, move)
}
