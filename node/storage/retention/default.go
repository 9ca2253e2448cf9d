package retention

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// minDefaultDiskLimit applies if a mesh is created on a nearly full disk.
const minDefaultDiskLimit = 1 << 30

// DefaultDiskLimit returns the request that limits a new mesh to half of this node's free space.
// Existing meshes get no limit, because an upgrade must delete nothing, nor do those that use S3.
func DefaultDiskLimit(v *state.View, d *disk.Disk, usesS3 bool) []core.Request {
	free, err := d.Free()
	if err != nil || v.Setting(state.SettingVoters, 0) != 0 || v.HasRuns() {
		return nil
	}
	limit := max(free/2/minDefaultDiskLimit, 1) * minDefaultDiskLimit
	if usesS3 {
		limit = 0
	}
	return []core.Request{&settings.PutSetting{Name: state.SettingKeepDisk, Value: limit, Seed: true}}
}
