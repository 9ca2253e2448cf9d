package state

import (
	"strconv"
	"strings"
)

// A run ID is R, random characters and an epoch. The mesh forgets the ID of a deleted run only after
// its epoch has ended, so the ID cannot be reused, and an unknown ID from an earlier epoch is that of
// a deleted run. The IDs of epoch 0 have no suffix.
const (
	// IDAlphabet holds the random characters of IDs. It has no vowels and no easily confused characters.
	IDAlphabet = "bcdfghjklmnpqrstvwxyzBCDFGHJKLMNPQRSTVWXYZ23456789"
	// RunIDLength is the minimum number of random characters in a run ID.
	RunIDLength = 6
	// epochSeparator is not in IDAlphabet.
	epochSeparator = "0"

	// SettingRunEpoch is the epoch of new run IDs. Only the leader raises it.
	SettingRunEpoch = "run_epoch"
	// MaxDeletedRunIDs is the number of deleted runs whose IDs the packs keep.
	MaxDeletedRunIDs = 20_000
)

// RunEpoch returns the epoch of new run IDs.
func (v *View) RunEpoch() int64 { return v.Setting(SettingRunEpoch, 0) }

// RunIDSuffix returns the suffix of new run IDs.
func (v *View) RunIDSuffix() string {
	if epoch := v.RunEpoch(); epoch > 0 {
		return epochSeparator + strconv.FormatInt(epoch, 10)
	}
	return ""
}

// ParseRunEpoch returns the epoch of a run ID. ok is false if no mesh could have created the ID.
func ParseRunEpoch(id string) (epoch int64, ok bool) {
	id, isRun := strings.CutPrefix(id, "R")
	random, suffix, hasSuffix := strings.Cut(id, epochSeparator)
	if !isRun || len(random) < RunIDLength || strings.Trim(random, IDAlphabet) != "" {
		return 0, false
	}
	n, ok := parsePositive(suffix)
	return int64(n), ok || !hasSuffix
}

// IsForgotten reports whether an ID is from an earlier epoch, and the state has no record of it. If
// such a run has ever existed, it was deleted.
func (v *View) IsForgotten(run string) bool {
	epoch, ok := ParseRunEpoch(run)
	return ok && epoch < v.RunEpoch() && v.Run(run) == nil && v.PackByRun(run) == nil
}

// ForgottenRuns returns the number of deleted runs whose IDs the packs no longer list.
func (v *View) ForgottenRuns() (n int) {
	for w := range v.WorkspacesOfAllProjects() {
		n += w.ForgottenRuns
	}
	return n
}

// RetainedRunIDs walks the IDs of the runs in the tables and in packs.
func (v *View) RetainedRunIDs(yield func(string) bool) {
	for r := range walk[*Run](v, TableRuns, "id", "", "") {
		if !yield(r.ID) {
			return
		}
	}
	for p := range v.Packs() {
		for id := range p.RunIDs() {
			if !yield(id) {
				return
			}
		}
	}
}
