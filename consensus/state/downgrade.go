package state

// SettingPreviousSchema is the schema number of the version that the nodes ran before an upgrade.
// It is absent in a mesh that has only ever run one version.
const SettingPreviousSchema = "previous_schema"

// SettingSecretTypesSince is the log time at which the last node was upgraded from version 0.4.0 or
// earlier, which pass plain strings to SecretStr parameters.
const SettingSecretTypesSince = "secret_types_since"

// Downgrade describes whether an upgraded mesh can return to its previous version.
type Downgrade struct {
	// Schema and Release identify the previous version. They are zero if the mesh was not upgraded
	// from a released version.
	Schema  int
	Release string
	// Possible reports that this version can read everything that the mesh has written.
	Possible bool
}

// Downgrade returns the oldest version that the mesh has run and can return to, or else the last
// one that it has left behind. A new mesh also starts below its nodes' schema number, so that number
// alone does not show an upgrade.
func (v *View) Downgrade() Downgrade {
	committed, newest := v.Schema(), 0
	for m := range v.Members() {
		if !m.Removed {
			newest = max(newest, m.Schema)
		}
	}
	var result Downgrade
	consider := func(schema int) {
		candidate := Downgrade{Schema: schema, Release: Introduced.Release(schema), Possible: schema >= committed}
		isOlderOption := candidate.Possible && schema < result.Schema
		isLaterVersion := !result.Possible && schema > result.Schema
		if candidate.Release != "" && (isOlderOption || isLaterVersion) {
			result = candidate
		}
	}
	consider(int(v.Setting(SettingPreviousSchema, 0)))
	for m := range v.Members() {
		if m.Schema < newest { // not upgraded yet, or replaced by a new node
			consider(m.Schema)
		}
	}
	return result
}
