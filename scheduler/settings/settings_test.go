package settings_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

func TestPutSetting(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(&settings.PutSetting{Name: state.SettingVoters, Value: 3, Seed: true})
	r.OK(&settings.PutSetting{Name: state.SettingVoters, Value: 7, Seed: true}) // already has a value
	if v := r.Store.View().Setting(state.SettingVoters, 0); v != 3 {
		t.Errorf("voters %d, want 3", v)
	}
	r.OK(&settings.PutSetting{Name: state.SettingVoters, Value: 9})
	if v := r.Store.View().Setting(state.SettingVoters, 0); v != 9 {
		t.Errorf("voters %d, want 9", v)
	}
	r.Refused(core.CodeBadRequest, &settings.PutSetting{Name: "nonsense", Value: 1})
	for name, limit := range settings.SettingRanges {
		r.Refused(core.CodeBadRequest, &settings.PutSetting{Name: name, Value: limit[0] - 1})
		r.Refused(core.CodeBadRequest, &settings.PutSetting{Name: name, Value: limit[1] + 1})
		r.OK(&settings.PutSetting{Name: name, Value: limit[0]})
		r.OK(&settings.PutSetting{Name: name, Value: limit[1]})
	}
}
