package settings

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// PutSetting changes a replicated setting.
type PutSetting struct {
	// Name is a setting name from package state or, for a setting that may be scoped, a result of
	// state.Scoped.
	Name  string
	Value int64
	// Seed leaves the setting unchanged if it already has a value.
	Seed bool
	// Remove deletes a retention limit, so that the next wider one applies.
	Remove bool `codec:",omitempty"`
}

// SettingRanges holds the valid range of each setting. Other settings are refused.
var SettingRanges = map[string][2]int64{
	state.SettingVoters:     {1, 9},
	state.SettingShortLease: {3_000, 300_000},
	state.SettingLease:      {3_000, query.MaxLease},
	// At least one second, so that no run is archived while the executions that waited for it are
	// still being notified.
	state.SettingArchiveAfter: {1_000, 365 * 24 * 60 * 60 * 1000},
	// At least the window of idempotency keys, which refer to runs.
	state.SettingKeepAge:    {core.IdempotencyWindow, 1000 * 365 * 24 * 60 * 60 * 1000},
	state.SettingKeepRuns:   {0, 1 << 50},
	state.SettingKeepBytes:  {0, 1 << 60},
	state.SettingKeepDisk:   {0, 1 << 60},
	state.SettingKeepValues: {0, 1000 * 365 * 24 * 60 * 60 * 1000},
	state.SettingPaused:     {0, 1},

	state.SettingOnceLifetime: {core.MinOnceKeyLifetime, core.MaxOnceKeyLifetime},
	state.SettingOnceGapSince: {0, 1 << 60},
	state.SettingOnceGapUntil: {0, 1 << 60},
}

// rangeMessages states the ranges of the durations that users set, whose stored names they never see.
var rangeMessages = map[string]string{
	state.SettingArchiveAfter: "the time until runs are archived (--archive-after) must be from one second to one year",
	state.SettingKeepAge:      "the time that runs are kept (--keep) must be from one day to 1,000 years",
}

// Check returns an error if the setting's name or value is invalid.
func (r *PutSetting) Check() error {
	name, _, scoped := strings.Cut(r.Name, " ")
	limit, ok := SettingRanges[name]
	mayBeScoped := strings.HasPrefix(name, "keep_") && name != state.SettingKeepDisk || strings.HasPrefix(name, "once_")
	if !ok || scoped && !mayBeScoped {
		return core.Refuse(core.CodeBadRequest, "unknown setting %q", r.Name)
	}
	if r.Remove && !strings.HasPrefix(name, "keep_") {
		return core.Refuse(core.CodeBadRequest, "setting %s cannot be removed", name)
	}
	if r.Remove {
		return nil
	}
	if r.Value < limit[0] || r.Value > limit[1] {
		if message, ok := rangeMessages[name]; ok {
			return core.Refuse(core.CodeBadRequest, "%s", message)
		}
		return core.Refuse(core.CodeBadRequest, "setting %s must be from %d to %d, not %d", name, limit[0], limit[1], r.Value)
	}
	return nil
}

func (r *PutSetting) Decide(d *core.Decision) (core.NoResponse, error) {
	if err := r.Check(); err != nil {
		return core.NoResponse{}, err
	}
	_, scope, scoped := strings.Cut(r.Name, " ")
	workspace, _, _ := strings.Cut(scope, " ")
	if scoped && d.Workspace(workspace) == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "workspace %s does not exist", workspace)
	}
	if r.Seed && d.Setting(r.Name, -1) >= 0 {
		return core.NoResponse{}, nil
	}
	if r.Remove {
		if d.Setting(r.Name, -1) >= 0 {
			d.Delete(&state.Setting{Name: r.Name})
		}
		return core.NoResponse{}, nil
	}
	d.Put(&state.Setting{Name: r.Name, Value: r.Value})
	return core.NoResponse{}, nil
}
