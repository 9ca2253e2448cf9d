package scheduler

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// MaxDeskRuns is the maximum number of runs that the desk keeps per user, and DeskRetention is
	// how long it keeps them, in milliseconds.
	MaxDeskRuns   = 50
	DeskRetention = 90 * 24 * 60 * 60 * 1000
	// maxDeskEmails is how many emails a user, token or link may request within emailWindow
	// milliseconds.
	maxDeskEmails = 30
	emailWindow   = 60 * 60 * 1000
	// DeskAlert takes the place of an alert's name in the desk's notifications. It is not a valid
	// alert name.
	DeskAlert = "(desk)"
)

// StartAtDesk starts a run and records its owner. The run uses the workflow's registered options,
// except for Defer and for a Cache that is keyed on only some arguments. The requesting node has
// already checked that the workflow is shared with the client.
type StartAtDesk struct {
	RequestID      string
	Workspace      string
	Module, Target string
	Arguments      []state.Value
	// Parameters are the names of the arguments.
	Parameters []string
}

func (r *StartAtDesk) decide(d *decision) (Response, error) {
	submit := &SubmitRun{RequestID: r.RequestID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments}
	if id, err := submit.existingRun(d); id != "" || err != nil {
		return d.existingRunResponse(r.Workspace, id, err)
	}
	for _, a := range r.Arguments {
		for _, ref := range a.References { // otherwise an asset's ID would be enough to read it through a workflow
			if ref.Kind != state.KindAsset || d.Request(state.RequestUpload, r.Workspace, d.owner()+ref.ID) == nil {
				return Response{}, refuse(CodeNotFound, "a file was uploaded more than a day ago, or by someone else: select it again")
			}
		}
	}
	// Both options could return the result of another user, who may have passed different
	// arguments.
	submit.Given = []string{"Defer"}
	if workflow := d.Workflow(r.Workspace, r.Module, r.Target); workflow != nil && workflow.Options.Cache != nil && !workflow.Options.Cache.All {
		submit.Given = append(submit.Given, "Cache")
	}
	resp, err := submit.decide(d)
	if err != nil {
		return resp, err
	}
	d.pruneDeskRuns()
	d.Put(&state.DeskRun{Owner: d.owner(), Run: resp.RunID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Parameters: r.Parameters, CreatedAt: d.now})
	return resp, nil
}

// owner returns the Owner of the requesting client.
func (d *decision) owner() string {
	if d.requester == nil {
		return Principal{}.Owner()
	}
	return d.requester.Owner()
}

// ListDeskRuns returns the runs that the desk has recorded for an owner, newest first.
func ListDeskRuns(v *state.View, owner string) []*state.DeskRun {
	return slices.SortedStableFunc(v.DeskRunsByOwner(owner), func(a, b *state.DeskRun) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
}

// pruneDeskRuns makes room for one more run of the requesting client, and removes some expired runs
// of any owner. Runs with a pending email request are kept.
func (d *decision) pruneDeskRuns() {
	owned := ListDeskRuns(&d.View, d.owner())
	stale := owned[min(len(owned), MaxDeskRuns-1):]
	for row := range d.OldestDeskRuns() {
		if row.CreatedAt > d.now-DeskRetention || len(stale) >= MaxDeskRuns {
			break
		}
		if !row.NeedsEmail() && !slices.Contains(stale, row) {
			stale = append(stale, row)
		}
	}
	for _, row := range stale {
		if !row.NeedsEmail() {
			d.Delete(row)
		}
	}
}

func (d *decision) ownedDeskRun(run string) (*state.DeskRun, error) {
	row := d.DeskRun(d.owner(), run)
	if row == nil {
		return nil, refuse(CodeNotFound, "you did not start run %q here", run)
	}
	return row, nil
}

// deskRunRoot returns the latest attempt of a run's root step, or nil if the run is archived.
func (d *decision) deskRunRoot(row *state.DeskRun) (latest *state.Execution) {
	for e := range d.RunExecutions(row.Run, 1) {
		if e.Step > 1 {
			break
		}
		if e.Workspace == row.Workspace && (latest == nil || e.Attempt > latest.Attempt) {
			latest = e
		}
	}
	return latest
}

// StopAtDesk cancels a run of the requesting client. It is idempotent.
type StopAtDesk struct {
	Run string
}

func (r *StopAtDesk) decide(d *decision) (Response, error) {
	row, err := d.ownedDeskRun(r.Run)
	if err != nil {
		return Response{}, err
	}
	if e := d.deskRunRoot(row); e != nil && e.Result == nil { // an execution with a result may link to another user's run
		return (&Cancel{Workspace: row.Workspace, Execution: e.ID().String()}).decide(d)
	}
	return Response{}, nil
}

// RequestMail requests an email to be sent when a run of the requesting client ends. There is one
// email per run: until it is created, a further request replaces the recipient.
type RequestMail struct {
	Run, To string
	// Link is the URL of the run's page, or "" if it is unknown.
	Link string
}

func (r *RequestMail) decide(d *decision) (Response, error) {
	old, err := d.ownedDeskRun(r.Run)
	if err != nil || old.NotificationID != "" {
		return Response{}, err
	}
	if old.Email == "" {
		if err := d.checkEmailRateLimit(); err != nil {
			return Response{}, err
		}
	}
	row := *old
	row.Email, row.Link = r.To, r.Link
	d.Put(&row)
	return Response{}, nil
}

// checkEmailRateLimit counts an email request and enforces the rate limit. It counts by creator,
// because a single link can have any number of owners.
func (d *decision) checkEmailRateLimit() error {
	count, end := 0, d.now+emailWindow
	if k := d.Request(state.RequestEmailCount, "", d.creator()); k != nil && k.ExpiresAt > d.now {
		count, _ = strconv.Atoi(k.Result) // written below as an integer
		end = k.ExpiresAt
	}
	if count >= maxDeskEmails {
		e := refuse(CodeRateLimited, "at most %d emails per hour can be requested with one login or link", maxDeskEmails)
		e.Hint = "the run continues: check this page again later"
		return e
	}
	d.Put(&state.Request{Kind: state.RequestEmailCount, ID: d.creator(), Result: strconv.Itoa(count + 1), ExpiresAt: end})
	return nil
}

// DeskMail is the content of a notification from the desk.
type DeskMail struct {
	To       string `json:"to"`
	Workflow string `json:"workflow"` // the workflow's name, without the module
	// Ending completes a sentence that begins with the workflow's name.
	Ending string `json:"ending"`
	Link   string `json:"link"`
}

// createDeskEmails creates the emails for the runs that have ended. Like alert notifications, they
// are committed before they are sent.
func (d *decision) createDeskEmails() error {
	for _, old := range slices.Collect(d.DeskRunsNeedingEmail()) {
		mail := DeskMail{To: old.Email, Workflow: old.Target, Ending: "has ended", Link: old.Link} // nothing more is available for an archived run
		if e := d.deskRunRoot(old); e != nil {
			result := Outcome(&d.View, e.ID())
			if result == nil {
				continue
			}
			switch result.Type {
			case state.ResultValue:
				mail.Ending = "is done"
			case state.ResultCancelled:
				mail.Ending = "was stopped"
			default:
				mail.Ending = "has failed"
			}
		}
		content, err := json.Marshal(mail)
		if err != nil {
			return err
		}
		row := *old
		row.NotificationID = d.newNotificationID()
		d.Put(&row)
		d.Put(&state.Notification{ID: row.NotificationID, Workspace: row.Workspace, Alert: DeskAlert, CreatedAt: d.now, Content: content})
	}
	return nil
}
