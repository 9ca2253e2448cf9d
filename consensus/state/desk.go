package state

import "iter"

// DeskRun says who has started a run at the desk, and so may see it there. It stays when the run is archived.
type DeskRun struct {
	rowCommon
	// Owner is scheduler.Principal.Owner.
	Owner     string `codec:"o"`
	Run       string `codec:"r"`
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// Parameters are the names that the arguments had when it was started.
	Parameters []string `codec:"p,omitempty"`
	CreatedAt  int64    `codec:"c"`
	// Mail is the address that is to be told of its end, and Link what that mail leads to. Notice is the id of that mail, once it is made.
	Mail   string `codec:"a,omitempty"`
	Link   string `codec:"l,omitempty"`
	Notice string `codec:"n,omitempty"`
}

func (*DeskRun) table() Table  { return TableDeskRuns }
func (r *DeskRun) key() string { return join(r.Owner, r.Run) }

// Wished tells whether a mail has to be made when the run ends.
func (r *DeskRun) Wished() bool { return r.Mail != "" && r.Notice == "" }

// DeskRun reads one, nil if the owner has not started that run.
func (v *View) DeskRun(owner, run string) *DeskRun {
	return one[*DeskRun](v, TableDeskRuns, "id", join(owner, run))
}

// DeskRunsOf walks those of an owner, by the ids of the runs.
func (v *View) DeskRunsOf(owner string) iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "id", join(owner), "")
}

// OldestDeskRuns walks all of them, the oldest first.
func (v *View) OldestDeskRuns() iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "created", "", "")
}

// WishedDeskRuns walks those for which a mail has to be made.
func (v *View) WishedDeskRuns() iter.Seq[*DeskRun] {
	return walk[*DeskRun](v, TableDeskRuns, "wished", "", "")
}
