package auth

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

const (
	// MaxDeskRuns is the maximum number of runs that the desk keeps per user, and DeskRetention is
	// how long it keeps them, in milliseconds.
	MaxDeskRuns   = 50
	DeskRetention = 90 * 24 * 60 * 60 * 1000
	// MaxDeskEmails is how many emails a user, token or link may request within EmailWindow
	// milliseconds.
	MaxDeskEmails = 30
	EmailWindow   = 60 * 60 * 1000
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

func (r *StartAtDesk) Decide(d *core.Decision) (core.ExecutionResponse, error) {
	submit := &core.SubmitRun{RequestID: r.RequestID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments}
	if id, err := submit.ExistingRun(d); id != "" || err != nil {
		return d.ExistingRunResponse(r.Workspace, id, err)
	}
	for _, a := range r.Arguments {
		for _, ref := range a.References { // otherwise an asset's ID would be enough to read it through a workflow
			if ref.Kind != state.KindAsset || d.Request(state.RequestUpload, r.Workspace, owner(d)+ref.ID) == nil {
				return core.ExecutionResponse{}, core.Refuse(core.CodeNotFound,
					"a file was uploaded more than a day ago, or by someone else: select it again")
			}
		}
	}
	// Both options could return the result of another user, who may have passed different
	// arguments.
	submit.Given = []string{"Defer"}
	if workflow := d.Workflow(r.Workspace, r.Module, r.Target); workflow != nil && workflow.Options.Cache != nil && !workflow.Options.Cache.All {
		submit.Given = append(submit.Given, "Cache")
	}
	resp, err := submit.Decide(d)
	if err != nil {
		return resp, err
	}
	pruneDeskRuns(d)
	d.Put(&state.DeskRun{Owner: owner(d), Run: resp.RunID, Workspace: r.Workspace, Module: r.Module, Target: r.Target, Parameters: r.Parameters, CreatedAt: d.Now})
	return resp, nil
}

// owner returns the Owner of the requesting client.
func owner(d *core.Decision) string {
	if d.Requester == nil {
		return core.Principal{}.Owner()
	}
	return d.Requester.Owner()
}

// ListDeskRuns returns the runs that the desk has recorded for an owner, newest first.
func ListDeskRuns(v *state.View, owner string) []*state.DeskRun {
	return slices.SortedStableFunc(v.DeskRunsByOwner(owner), func(a, b *state.DeskRun) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
}

// pruneDeskRuns makes room for one more run of the requesting client, and removes some expired runs
// of any owner. Runs with a pending email request are kept.
func pruneDeskRuns(d *core.Decision) {
	owned := ListDeskRuns(&d.View, owner(d))
	stale := owned[min(len(owned), MaxDeskRuns-1):]
	for row := range d.OldestDeskRuns() {
		if row.CreatedAt > d.Now-DeskRetention || len(stale) >= MaxDeskRuns {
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

func ownedDeskRun(d *core.Decision, run string) (*state.DeskRun, error) {
	row := d.DeskRun(owner(d), run)
	if row == nil {
		return nil, core.Refuse(core.CodeNotFound, "you did not start run %q here", run)
	}
	return row, nil
}

// DeskRunRoot returns the latest attempt of a run's root step, or nil if the run is archived.
func DeskRunRoot(d *core.Decision, row *state.DeskRun) (latest *state.Execution) {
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

func (r *StopAtDesk) Decide(d *core.Decision) (runs.CancelResponse, error) {
	row, err := ownedDeskRun(d, r.Run)
	if err != nil {
		return runs.CancelResponse{}, err
	}
	if e := DeskRunRoot(d, row); e != nil && e.Result == nil { // an execution with a result may link to another user's run
		return (&runs.Cancel{Workspace: row.Workspace, Execution: e.ID().String()}).Decide(d)
	}
	return runs.CancelResponse{}, nil
}

// RequestMail requests an email to be sent when a run of the requesting client ends. There is one
// email per run: until it is created, a further request replaces the recipient.
type RequestMail struct {
	Run, To string
	// Link is the URL of the run's page, or "" if it is unknown.
	Link string
}

func (r *RequestMail) Decide(d *core.Decision) (core.NoResponse, error) {
	old, err := ownedDeskRun(d, r.Run)
	if err != nil || old.NotificationID != "" {
		return core.NoResponse{}, err
	}
	if old.Email == "" {
		if err := checkEmailRateLimit(d); err != nil {
			return core.NoResponse{}, err
		}
	}
	row := *old
	row.Email, row.Link = r.To, r.Link
	d.Put(&row)
	return core.NoResponse{}, nil
}

// checkEmailRateLimit counts an email request and enforces the rate limit. It counts by creator,
// because a single link can have any number of owners.
func checkEmailRateLimit(d *core.Decision) error {
	count, end := 0, d.Now+EmailWindow
	if k := d.Request(state.RequestEmailCount, "", d.Creator()); k != nil && k.ExpiresAt > d.Now {
		count, _ = strconv.Atoi(k.Result) // written below as an integer
		end = k.ExpiresAt
	}
	if count >= MaxDeskEmails {
		e := core.Refuse(core.CodeRateLimited, "at most %d emails per hour can be requested with one login or link", MaxDeskEmails)
		e.Hint = "the run continues: check this page again later"
		return e
	}
	d.Put(&state.Request{Kind: state.RequestEmailCount, ID: d.Creator(), Result: strconv.Itoa(count + 1), ExpiresAt: end})
	return nil
}
