package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// WakeOnceKey schedules a sweep if executions wait for the release of a key.
func (d *Decision) WakeOnceKey(workspace, key string) {
	subject := state.OnceKeySubject(workspace, key)
	for range d.Waiters(state.KindOnceKey, subject) {
		d.Put(&state.Sweep{ID: "once " + subject, Kind: state.SweepOnceKeys, Subject: subject})
		return
	}
}

// CloseOnceGap deletes the gap of a workspace, and schedules a sweep for all its keys.
func (d *Decision) CloseOnceGap(workspace string) {
	for s := range d.OnceGapSettings(workspace) {
		d.Delete(s)
	}
	subject := state.OnceKeySubject(workspace, "")
	d.Put(&state.Sweep{ID: "once " + subject, Kind: state.SweepOnceKeys, Subject: subject})
}

// SweepOnceKeys queues the executions that wait for a key. If the key is "", it does so for all keys
// of the workspace, and deletes their releases.
func (d *Decision) SweepOnceKeys(s *state.Sweep, limit int) (used int, done bool) {
	workspace, key := state.ParseOnceKeySubject(s.Subject)
	waits := d.Waiters(state.KindOnceKey, s.Subject)
	if key == "" {
		waits = d.OnceKeyWaits(workspace, "", "")
	}
	for w := range waits {
		if used >= limit {
			return used, false
		}
		used += d.resolveWait(w)
	}
	if key != "" {
		return used, true
	}
	for release := range d.OnceReleases(workspace) {
		if used >= limit {
			return used, false
		}
		d.Delete(release)
		used++
	}
	return used, true
}

// KeysInDoubt is like KeyInDoubt, for all calls of a run and of the runs that it has called.
func KeysInDoubt(v *state.View, run, workspace string) (keys []*state.OnceKey) {
	if v.OnceKeyCount() == 0 {
		return nil
	}
	for e := range v.RunExecutions(run, 2) {
		if root := query.SpawnedRoot(v, e); root != nil {
			keys = append(keys, KeysInDoubt(v, root.Run, workspace)...)
		} else if e.Workspace == workspace && e.Result != nil && e.Result.Retry == 0 {
			if k := query.KeyInDoubt(v, e); k != nil {
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// reportKeysInDoubt makes the doubtful keys of an interrupted run unknown. Nothing will send them again, so
// a person has to resolve them.
func (d *Decision) reportKeysInDoubt(root *state.Execution) {
	for _, k := range KeysInDoubt(&d.View, root.Run, root.Workspace) {
		if k.Status != state.OnceUnknown {
			d.PutOnceStatus(k, state.OnceUnknown, nil)
		}
	}
}
