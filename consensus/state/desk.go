package state

import "iter"

// DeskRun records who started a run at the desk, and may therefore view it there. It is kept when
// the run is archived.
type DeskRun struct {
	rowCommon
	// Owner is core.Principal.Owner.
	Owner     string `codec:"o"`
	Run       string `codec:"r"`
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// Parameters are the names of the arguments at the time the run was started.
	Parameters []string `codec:"p,omitempty"`
	CreatedAt  int64    `codec:"c"`
	// Email is the address to notify when the run ends, and Link the URL in that email.
	// NotificationID is the ID of the email's notification, once it has been created.
	Email          string `codec:"a,omitempty"`
	Link           string `codec:"l,omitempty"`
	NotificationID string `codec:"n,omitempty"`
}

func (*DeskRun) table() Table  { return TableDeskRuns }
func (r *DeskRun) key() string { return join(r.Owner, r.Run) }

// NeedsEmail reports whether an email must be created when the run ends.
func (r *DeskRun) NeedsEmail() bool { return r.Email != "" && r.NotificationID == "" }

// DeskRun returns the owner's record of a run, or nil if the owner did not start it.
func (v *View) DeskRun(owner, run string) *DeskRun {
	return getRow[*DeskRun](v, TableDeskRuns, "id", join(owner, run))
}

// DeskRunsByOwner walks the desk runs of an owner, ordered by run ID.
func (v *View) DeskRunsByOwner(owner string) iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "id", join(owner), "")
}

// OldestDeskRuns walks all desk runs, oldest first.
func (v *View) OldestDeskRuns() iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "created", "", "")
}

// DeskRunsNeedingEmail walks the desk runs for which an email must be created.
func (v *View) DeskRunsNeedingEmail() iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "needs_email", "", "")
}
