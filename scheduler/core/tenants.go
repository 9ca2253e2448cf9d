package core

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// checkTenant returns an error if the name of a tenant is invalid. "" means none.
// An outbox stores a tenant in a label, so it has the same limit.
func checkTenant(tenant string) error {
	printable := utf8.ValidString(tenant) && !strings.ContainsFunc(tenant, unicode.IsControl)
	if !printable || len(tenant) > MaxLabelValueBytes || tenant != strings.TrimSpace(tenant) {
		return Refuse(CodeBadRequest, "a tenant must be one line of at most %d bytes, without surrounding spaces: use the customer's ID", MaxLabelValueBytes)
	}
	return nil
}

// Put writes a row. It gives a tenant's queued root its round, because many decisions queue an
// execution or move it to another class, and a round means nothing in most other lanes.
func (d *Decision) Put(row state.Row) {
	if e, ok := row.(*state.Execution); ok && e.Job.Tenant != "" && e.Queued() {
		queued := *e
		queued.Job.Round = d.roundOf(e)
		row = &queued
	}
	d.Tx.Put(row)
}

// roundOf returns the round of a queued execution that has a tenant, or 0 if it takes no turns with
// other tenants.
func (d *Decision) roundOf(e *state.Execution) int64 {
	if e.Tier != state.TierRoot || e.Resumption != nil {
		return 0
	}
	// A prefetched execution keeps its place too.
	if old := d.Execution(e.ID()); old != nil && (old.Queued() || old.Session != "") {
		if e.Code != old.Code || e.SharesRoundsWith(old) {
			return old.Job.Round
		}
	}
	if e.Job.CeleryQueue != "" && query.NewDeclaredLimits(&d.View).IsSerial(e.Workspace, e.Job.CeleryQueue) {
		return 0
	}
	return d.NextRound(e)
}
