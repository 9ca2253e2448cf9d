package scheduler

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// DeskRuns is how many runs of a person the desk remembers, and DeskMemory for how long, milliseconds.
	DeskRuns   = 50
	DeskMemory = 90 * 24 * 60 * 60 * 1000
	// deskMails is how many mails a user, token or link may wish for within mailWindow, milliseconds.
	deskMails  = 30
	mailWindow = 60 * 60 * 1000
	// DeskAlert stands in the notices of the desk for the name of an alert. No alert can have it.
	DeskAlert = "(desk)"
)

// StartAtDesk starts a run as the workflow is registered, but for Defer and a Cache of some arguments, and notes whose it is.
// The node that asks has checked with whom the workflow is shared.
type StartAtDesk struct {
	RequestID      string
	Workspace      string
	Module, Target string
	Arguments      []state.Value
	// Parameters are the names of the arguments.
	Parameters []string
}

func (r *StartAtDesk) decide(d *decision) (Answer, error) {
	submit := &SubmitRun{RequestID: r.RequestID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments}
	if id, err := submit.known(d); id != "" || err != nil {
		return d.knownAnswer(r.Workspace, id, err)
	}
	for _, a := range r.Arguments {
		for _, ref := range a.References { // otherwise the id of an asset would be enough to read it through a workflow
			if ref.Kind != state.KindAsset || d.Request(state.RequestUpload, r.Workspace, d.owner()+ref.ID) == nil {
				return Answer{}, refuse(CodeNotFound, "a file was sent more than a day ago, or by somebody else: choose it again")
			}
		}
	}
	// Both would lead to the result of somebody else, who may have given other arguments.
	submit.Given = []string{"Defer"}
	if f := d.Workflow(r.Workspace, r.Module, r.Target); f != nil && f.Options.Cache != nil && !f.Options.Cache.All {
		submit.Given = append(submit.Given, "Cache")
	}
	answer, err := submit.decide(d)
	if err != nil {
		return answer, err
	}
	d.forgetDeskRuns()
	d.Put(&state.DeskRun{Owner: d.owner(), Run: answer.RunID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Parameters: r.Parameters, CreatedAt: d.now})
	return answer, nil
}

// owner is the Owner of the client that asks.
func (d *decision) owner() string {
	if d.by == nil {
		return Principal{}.Owner()
	}
	return d.by.Owner()
}

// DeskRunsOf gives the runs that the desk remembers of an owner, the newest first.
func DeskRunsOf(v *state.View, owner string) []*state.DeskRun {
	return slices.SortedStableFunc(v.DeskRunsOf(owner), func(a, b *state.DeskRun) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
}

// forgetDeskRuns makes room for one more run of the client that asks, and forgets some old runs of anybody. Runs for which a mail is wished stay.
func (d *decision) forgetDeskRuns() {
	own := DeskRunsOf(&d.View, d.owner())
	old := own[min(len(own), DeskRuns-1):]
	for row := range d.OldestDeskRuns() {
		if row.CreatedAt > d.now-DeskMemory || len(old) >= DeskRuns {
			break
		}
		if !row.Wished() && !slices.Contains(old, row) {
			old = append(old, row)
		}
	}
	for _, row := range old {
		if !row.Wished() {
			d.Delete(row)
		}
	}
}

func (d *decision) ownRun(run string) (*state.DeskRun, error) {
	row := d.DeskRun(d.owner(), run)
	if row == nil {
		return nil, refuse(CodeNotFound, "you have not started the run %q here", run)
	}
	return row, nil
}

// root is the latest attempt of the workflow of a run, nil if the run is archived.
func (d *decision) root(row *state.DeskRun) (latest *state.Execution) {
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

// StopAtDesk cancels a run of the client that asks. A repeat is harmless.
type StopAtDesk struct {
	Run string
}

func (r *StopAtDesk) decide(d *decision) (Answer, error) {
	row, err := d.ownRun(r.Run)
	if err != nil {
		return Answer{}, err
	}
	if e := d.root(row); e != nil && e.Result == nil { // one with a result may lead to the run of somebody else
		return (&Cancel{Workspace: row.Workspace, Execution: e.ID().String()}).decide(d)
	}
	return Answer{}, nil
}

// WishMail has a mail sent when a run of the client that asks has ended. There is one mail for a run: until it is made, a repeat changes the address.
type WishMail struct {
	Run, To string
	// Link is the address of the run's page, "" if that is not known.
	Link string
}

func (r *WishMail) decide(d *decision) (Answer, error) {
	old, err := d.ownRun(r.Run)
	if err != nil || old.Notice != "" {
		return Answer{}, err
	}
	if old.Mail == "" {
		if err := d.countMail(); err != nil {
			return Answer{}, err
		}
	}
	row := *old
	row.Mail, row.Link = r.To, r.Link
	d.Put(&row)
	return Answer{}, nil
}

// countMail refuses a mail too many. It counts by creator, because the holder of a link can be any number of owners.
func (d *decision) countMail() error {
	count, end := 0, d.now+mailWindow
	if k := d.Request(state.RequestMails, "", d.creator()); k != nil && k.ExpiresAt > d.now {
		count, _ = strconv.Atoi(k.Answer) // as it is written below
		end = k.ExpiresAt
	}
	if count >= deskMails {
		e := refuse(CodeRateLimited, "no more than %d mails an hour can be asked for with one login or link", deskMails)
		e.Hint = "the work goes on: look at this page again later"
		return e
	}
	d.Put(&state.Request{Kind: state.RequestMails, ID: d.creator(), Answer: strconv.Itoa(count + 1), ExpiresAt: end})
	return nil
}

// DeskMail is the content of a notice of the desk.
type DeskMail struct {
	To       string `json:"to"`
	Workflow string `json:"workflow"` // its name, without the module
	// Ending completes a sentence that begins with that name.
	Ending string `json:"ending"`
	Link   string `json:"link"`
}

// lookAtDesk makes the mails of the runs that have ended. Like those of alerts, they are committed before they are sent.
func (d *decision) lookAtDesk() error {
	for _, old := range slices.Collect(d.WishedDeskRuns()) {
		mail := DeskMail{To: old.Mail, Workflow: old.Target, Ending: "has ended", Link: old.Link} // of an archived run, no more is at hand
		if e := d.root(old); e != nil {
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
				mail.Ending = "did not work"
			}
		}
		content, err := json.Marshal(mail)
		if err != nil {
			return err
		}
		row := *old
		row.Notice = d.noticeID()
		d.Put(&row)
		d.Put(&state.Notice{ID: row.Notice, Workspace: row.Workspace, Alert: DeskAlert, CreatedAt: d.now, Content: content})
	}
	return nil
}
