package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/mail"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Desk lists the workflows that the caller may start at the desk (self-service forms), and the runs
// that the caller has started there.
//
// The desk roles satisfy only PermDesk, so every other route refuses them, including routes added
// later. The desk routes build their own documents instead of filtering the documents of other
// routes. A role carries its groups in its name (desk:office).
func Desk(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Desk, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	v := snap.View
	doc := apitype.Desk{Workflows: []apitype.DeskWorkflow{}, Runs: []apitype.DeskRun{}}
	if !access.Principal.IsLink() {
		doc.Who = access.Principal.Label()
	}
	for workspace := range v.Workspaces(access.Project) {
		for row := range v.Workflows(workspace.ID) {
			if f, ok := access.DeskWorkflow(v, workspace.ID, row.Module, row.Name); ok {
				doc.Workflows = append(doc.Workflows, apitype.DeskWorkflow{WorkspaceID: workspace.ID, Workspace: workspace.Name, Module: row.Module, Target: row.Name,
					Help: f.Instruction, Parameters: apitype.OrEmpty(f.Parameters)})
			}
			if mayViewLatest(access, v, workspace.ID, row.Module, row.Name) {
				doc.Reports = append(doc.Reports, apitype.DeskWorkflow{
					WorkspaceID: workspace.ID,
					Workspace:   workspace.Name,
					Module:      row.Module,
					Target:      row.Name,
					Parameters:  []apitype.Parameter{},
				})
			}
		}
	}
	for _, row := range auth.ListDeskRuns(v, access.Principal.Owner()) {
		if _, err := access.Workspace(v, row.Workspace); err != nil || deskRunExpired(v, row) {
			continue
		}
		runView, err := s.Archive.WithRelated(r.Context(), v, row.Run)
		if err != nil && r.Context().Err() != nil {
			return nil, err
		}
		if err != nil {
			runView = v
		}
		run, _ := newDeskRun(runView, row)
		if err != nil && run.Status == statusGone { // requesting the run directly returns the underlying error
			run.Status = StatusUnavailable
		}
		doc.Runs = append(doc.Runs, run)
	}
	return &doc, nil
}

// deskRunExpired reports whether a run is too old for the desk. Its row remains until the next run
// is started.
func deskRunExpired(v *state.View, row *state.DeskRun) bool {
	return row.CreatedAt <= max(v.Time(), time.Now().UnixMilli())-auth.DeskRetention
}

// StartAtDesk starts a run. Unlike a submission, it accepts no options, and only JSON arguments.
func StartAtDesk(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.DeskStartRequest) (*apitype.DeskStarted, error) {
	q := &auth.StartAtDesk{RequestID: req.RequestID, Workspace: req.WorkspaceID,
		Module: req.Module, Target: req.Target}
	named := map[string]bind.Argument{}
	for name, raw := range req.Values {
		named[name] = bind.Parse(b, "values."+name, []string{"json", string(raw)})
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	f, err := deskDefinition(s, r, q)
	if err != nil {
		return nil, err
	}
	arguments, err := bind.Arguments(q.Target, f.Parameters, nil, named)
	if err != nil {
		return nil, err
	}
	for i, a := range arguments {
		v, err := values.StoreArgument(r.Context(), s, a)
		if err != nil {
			return nil, err
		}
		q.Arguments, q.Parameters = append(q.Arguments, v), append(q.Parameters, f.Parameters[i].Name)
	}
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.DeskStarted{RunID: reply.RunID}, nil
}

// deskDefinition returns the latest definition of the workflow to start. A workflow that is not
// shared with the caller is reported as not found.
func deskDefinition(s *base.Service, r *http.Request, q *auth.StartAtDesk) (f apitype.Definition, err error) {
	access, err := s.Scope(r)
	if err != nil {
		return f, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return f, err
	}
	if _, err := access.Workspace(snap.View, q.Workspace); err != nil {
		return f, err
	}
	f, ok := access.DeskWorkflow(snap.View, q.Workspace, q.Module, q.Target)
	if !ok {
		return f, &apitype.Error{Code: core.CodeNotFound, Message: q.Target + " does not exist or is not shared with you", Hint: "ask the person who gave you the URL"}
	}
	return f, nil
}

// ownRun returns a run that the caller started at the desk. Any other run is reported as not found.
func ownRun(s *base.Service, w http.ResponseWriter, r *http.Request, id string) (*state.View, *state.DeskRun, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, nil, err
	}
	v := snap.View
	row := v.DeskRun(access.Principal.Owner(), id)
	if row == nil || deskRunExpired(v, row) {
		return nil, nil, &apitype.Error{Code: core.CodeNotFound, Message: "this run was not found among the runs that you started here"}
	}
	_, err = access.Workspace(v, row.Workspace)
	return v, row, err
}

func StopAtDesk(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeskRunRequest) error {
	q := &auth.StopAtDesk{Run: req.RunID}
	if _, _, err := ownRun(s, w, r, q.Run); err != nil {
		return err
	}
	_, err := s.DecideAsCaller(w, r, q)
	return err
}

// RequestMail requests an email notification when a run ends.
func RequestMail(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.DeskMailRequest) error {
	q := &auth.RequestMail{Run: req.RunID}
	to, parseErr := mail.ParseAddress(req.To)
	if parseErr != nil && !b.Failed("to") {
		b.Reject("to", "invalid", "this is not a valid email address: use the form ann@example.com")
	}
	uiPath := base.ValueOr(req.At, "/")
	if len(uiPath) > 200 || !uiPathPattern.MatchString(uiPath) {
		b.Invalid("at", "the path of the web UI, such as /flows/")
	}
	if err := b.Err(); err != nil {
		return err
	}
	v, row, err := ownRun(s, w, r, q.Run)
	if err != nil {
		return err
	}
	if _, err := MailServer(v, s.Secrets, row.Workspace); err != nil {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "email notifications are not available", Hint: "report this to the person who gave you the URL: " + err.Error()}
	}
	q.To, q.Link = to.Address, deskLink(s, r, uiPath, row)
	_, err = s.DecideAsCaller(w, r, q)
	return err
}

// deskLink returns the URL of a run in the web UI, using the host that the client requested. It
// returns "" if that host is not a name of this node, because an email from the mesh must not link
// to an untrusted host.
func deskLink(s *base.Service, r *http.Request, uiPath string, row *state.DeskRun) string {
	link := url.URL{Scheme: "http", Host: s.VerifiedHost(r), Path: uiPath + "do/" + row.Target}
	if link.Host == "" {
		return ""
	}
	if s.NeedsToken {
		link.Scheme = "https"
	}
	query := url.Values{"run": {row.Run}}
	if principal := base.PrincipalFromContext(r.Context()); principal.IsLink() {
		query.Set("link", principal.Token)
	}
	link.RawQuery = query.Encode()
	return link.String()
}

// MailServer returns the server through which the desk of a workspace sends email.
func MailServer(v *state.View, secrets base.Secrets, workspace string) (notify.Address, error) {
	row := v.InheritedSecret(workspace, notify.DeskSecret)
	if row == nil {
		return notify.Address{}, errors.New("secret " + notify.DeskSecret + " is not set")
	}
	plaintext, err := secrets.Open(row.Workspace, row.Name, row.Sealed)
	if err != nil {
		return notify.Address{}, fmt.Errorf("secret %s cannot be read: %w", row.Name, err)
	}
	server, err := notify.ParseMailServer(plaintext)
	if err != nil {
		return server, fmt.Errorf("secret %s is invalid: %w", row.Name, err)
	}
	return server, nil
}
