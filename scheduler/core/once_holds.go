package core

import "github.com/coflux-mesh/coflux/consensus/state"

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
