package state

// SettingPreviousSchema is the schema number of the version that the nodes ran before an upgrade.
// It is absent in a mesh that has only ever run one version.
const SettingPreviousSchema = "previous_schema"

// Downgrade describes whether an upgraded mesh can return to its previous version.
type Downgrade struct {
	// Schema and Release identify the previous release. They are zero if the mesh was not upgraded
	// from it.
	Schema  int
	Release string
	// Possible reports that this version can read everything that the mesh has written.
	Possible bool
}

// Downgrade reports whether the mesh can return to the previous release. A new mesh also starts at
// the baseline, so the committed schema number alone does not show an upgrade.
func (v *View) Downgrade() Downgrade {
	var hasPrevious, hasNewer bool
	for m := range v.Members() {
		hasPrevious = hasPrevious || m.Schema == Baseline // not upgraded yet, or replaced by a new node
		hasNewer = hasNewer || (!m.Removed && m.Schema > Baseline)
	}
	isUpgraded := v.Setting(SettingPreviousSchema, 0) == Baseline || (hasPrevious && hasNewer)
	if !isUpgraded {
		return Downgrade{}
	}
	return Downgrade{Schema: Baseline, Release: BaselineRelease, Possible: v.Schema() == Baseline}
}
