package migrate

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// recordLayoutUpgrades sets Member.Schema4At, by which steps that started before the upgrade keep
// their idempotency keys (query.WritesLayouts). A time also covers the steps of archived runs.
func recordLayoutUpgrades(v *state.View) (changes []change) {
	for m := range v.Members() {
		lacksLayouts := !m.Removed && !m.Supports(state.SchemaLayouts)
		wasUpgraded := m.Schema == state.SchemaLayouts && m.SchemaAt > m.JoinedAt
		if m.Schema4At != 0 || (!lacksLayouts && !wasUpgraded) {
			continue
		}
		changes = append(changes, func(d *core.Decision) {
			updated := *m
			updated.Schema4At = d.Now
			if wasUpgraded {
				updated.Schema4At = m.SchemaAt
			}
			d.Put(&updated)
		})
	}
	return changes
}
