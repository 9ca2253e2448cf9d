package once

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// After a restore or recovery, a claim waits until an operator has checked its key. See "Held calls"
// in DESIGN.md.

// NextOnceGap returns the gap that a workspace has if the log entries after v are lost.
func NextOnceGap(v *state.View, workspace string) *state.OnceGap {
	gap := v.OnceGap(workspace)
	if gap == nil {
		gap = &state.OnceGap{Since: v.Time()}
	}
	gap.Until = v.Time()
	return gap
}

// OpenOnceGaps returns the requests that record the loss of the log entries after v. They must be
// decided at a later log time.
func OpenOnceGaps(v *state.View) (requests []core.Request) {
	for w := range v.WorkspacesOfAllProjects() {
		if gap := NextOnceGap(v, w.ID); w.Live() {
			requests = append(requests, &settings.PutSetting{Name: state.ScopedName(state.SettingOnceGapSince, w.ID, ""), Value: gap.Since},
				&settings.PutSetting{Name: state.ScopedName(state.SettingOnceGapUntil, w.ID, ""), Value: gap.Until})
		}
	}
	return requests
}

// UnfinishedAtLoss returns the runs that were unfinished at the latest loss of a gap, oldest first. It
// omits archived runs.
func UnfinishedAtLoss(v *state.View, workspace string, gap *state.OnceGap) (runs []*state.Run) {
	for run := range v.RunsByWorkspace(workspace, gap.Until+1, "") {
		for e := range v.RunExecutions(run.ID, 0) {
			if e.CreatedAt <= gap.Until && (e.Result == nil || e.CompletedAt > gap.Until) {
				runs = append(runs, run)
				break
			}
		}
	}
	slices.Reverse(runs)
	return runs
}

// mustHoldOnce reports whether e must wait for an operator before it runs its function. A clean-up
// never does, so that a held workflow can be cancelled.
func mustHoldOnce(d *core.Decision, e *state.Execution, key string) bool {
	gap := d.OnceGap(e.Workspace)
	if gap == nil || e.Interruption != nil || !gap.HoldsNewRuns && !gap.Includes(d.Run(e.Run)) {
		return false
	}
	return !isReleased(d, e.Workspace, key, gap)
}

func isReleased(d *core.Decision, workspace, key string, gap *state.OnceGap) bool {
	release := d.OnceRelease(workspace, key)
	return release != nil && release.Until == gap.Until
}

// isInUse reports whether the call of a key is in progress. One whose next attempt is held, or will be,
// is not: the lost log entries may have its outcome, which an operator must be able to enter.
func isInUse(d *core.Decision, k *state.OnceKey) bool {
	if k.Status != state.OnceRunning {
		return false
	}
	next := d.LatestAttempt(k.Owner().StepID())
	if next != nil {
		next = query.Last(&d.View, next.ID()) // the run that continues it, if any
	}
	return next == nil || next.Result != nil || next.Session != "" || !mustHoldOnce(d, next, k.Key)
}

// holdOnce suspends e until its key is released. The next attempt claims the key again.
func holdOnce(d *core.Decision, e *state.Execution, key string) error {
	wait := state.Reference{Kind: state.KindOnceKey, ID: state.OnceKeySubject(e.Workspace, key)}
	_, err := (&executions.Suspend{Session: e.Session, Execution: e.ID().String(), Handles: []state.Reference{wait}}).Decide(d)
	return err
}

// HeldReason explains why an execution is held, as a sentence without its subject, or returns "".
func HeldReason(v *state.View, e *state.Execution) string {
	key := v.HeldOnceKey(e)
	if key == "" {
		return ""
	}
	gap := v.OnceGap(e.Workspace)
	if gap == nil { // a sweep is about to queue it
		return ""
	}
	if k := v.OnceKey(e.Workspace, key); k != nil && k.Status == state.OnceUndone && k.UsedAt > gap.Until {
		return "is held, because the key " + strconv.Quote(key) + " has been undone since the mesh was restored or recovered. " + releaseOrClose(key)
	}
	word := query.ShellQuote(key)
	return "is held, because the mesh was restored or recovered, and has no record of what has happened to the key " + strconv.Quote(key) + " since " + query.FormatUTCTime(gap.Since) +
		". Check the receiver's records. If the effect has happened and remains, run: coflux once record --value JSON " + word +
		". If it was undone or refused, run instead: coflux once forget --undone " + word + ". To let the call run: coflux once release " + word +
		". For many keys, see 'coflux once missing'"
}

// releaseOrClose returns the choices for a held key that has been undone.
func releaseOrClose(key string) string {
	word := query.ShellQuote(key)
	return "A release lets a call have the effect again. To prevent that, as for an order that was refunded for good, run: coflux once record --closed " + word +
		". Otherwise, if it has had no effect since, run: coflux once release " + word
}

// releaseOnceKey lets the calls with a key proceed, now and later.
func releaseOnceKey(d *core.Decision, workspace, key string) {
	if gap := d.OnceGap(workspace); gap != nil {
		d.Put(&state.OnceRelease{Workspace: workspace, Key: key, Until: gap.Until})
		d.WakeOnceKey(workspace, key)
	}
}

// ReleaseOnceKeys is an external request that ends the hold on some keys, or on the whole workspace.
// It is idempotent.
type ReleaseOnceKeys struct {
	Workspace string
	Keys      []string
	All       bool
}

func (r *ReleaseOnceKeys) Decide(d *core.Decision) (core.NoResponse, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.NoResponse{}, err
	}
	for _, key := range r.Keys {
		if err := CheckOnceKey(key); err != nil {
			return core.NoResponse{}, err
		}
		releaseOnceKey(d, r.Workspace, key)
	}
	if r.All && d.OnceGap(r.Workspace) != nil {
		d.CloseOnceGap(r.Workspace)
	}
	return core.NoResponse{}, nil
}

// HoldNewOnceKeys is an external request that extends all gaps to new runs. It is idempotent.
type HoldNewOnceKeys struct{}

func (*HoldNewOnceKeys) Decide(d *core.Decision) (core.NoResponse, error) {
	found := false
	for w := range d.WorkspacesOfAllProjects() {
		if d.OnceGap(w.ID) != nil {
			found = true
			d.Put(&state.Setting{Name: state.ScopedName(state.SettingOnceGapNewRuns, w.ID, ""), Value: 1})
		}
	}
	if !found {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest, Hint: "omit --hold-new-keys",
			Message: "no keys of once= are missing: the mesh was not restored or recovered by this version, or 'coflux once release --all' has ended the hold"}
	}
	return core.NoResponse{}, nil
}
