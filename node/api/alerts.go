package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler"
)

// alerts lists those of a workspace, and those of all workspaces if the caller sees them.
func (s *Server) alerts(w http.ResponseWriter, r *http.Request) ([]apitype.Alert, error) {
	id := r.PathValue("workspace")
	reading, err := s.readWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	docs := []apitype.Alert{}
	for a := range reading.View.Alerts() {
		if a.Workspace != id && (a.Workspace != "" || !PrincipalOf(r.Context()).SeesAll("")) {
			continue
		}
		docs = append(docs, apitype.Alert{WorkspaceID: apitype.OrNil(a.Workspace), Name: a.Name, Workflow: apitype.OrNil(a.Workflow), On: a.On, After: timeOrNil(a.After),
			To: s.shownAddress(a), CreatedAt: a.CreatedAt, SentAt: timeOrNil(a.SentAt), Trouble: apitype.OrNil(a.Trouble)})
	}
	return docs, nil
}

func (s *Server) shownAddress(a *state.Alert) string {
	if a.Calls != "" {
		return "workflow:" + a.Calls
	}
	text, err := s.Secrets.Open(a.Workspace, AlertSecret(a.Name), a.To)
	if err != nil {
		return "(cannot be read: " + err.Error() + ")"
	}
	address, err := notify.Parse(text)
	if err != nil {
		return "cannot be used"
	}
	return address.String()
}

// AlertSecret names the address of an alert among the things that are encrypted.
func AlertSecret(name string) string { return "alert " + name }

func (s *Server) createAlert(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateAlertRequest) error {
	q := &scheduler.PutAlert{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name,
		Workflow: req.Workflow, After: req.After, On: req.On}
	if !b.Failed("to") {
		if _, err := notify.Parse(req.To); err != nil {
			b.Reject("to", "invalid", err.Error())
		}
	}
	if err := b.Err(); err != nil {
		return err
	}
	q.To = s.Secrets.Seal(q.Workspace, AlertSecret(q.Name), req.To)
	if err := q.Check(); err != nil {
		return err
	}
	return s.changeAlert(r, q.Workspace, func() error {
		if err := s.checkWatched(r.Context(), q.Workspace, q.Workflow); err != nil {
			return err
		}
		_, err := s.decideOnce(w, r, q, &q.RequestID)
		return err
	})
}

// checkWatched refuses an alert about one workflow of a workspace that is not registered there: it would never tell anything.
func (s *Server) checkWatched(ctx context.Context, workspace, workflow string) error {
	module, target, one := strings.Cut(workflow, "/")
	if workspace == "" || !one {
		return nil
	}
	reading, err := s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	if reading.View.Workflow(workspace, module, target) == nil {
		return s.noWorkflow(reading.View, workspace, module, target)
	}
	return nil
}

func (s *Server) deleteAlert(w http.ResponseWriter, r *http.Request, req *apitype.DeleteAlertRequest) error {
	q := &scheduler.DeleteAlert{Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeAlert(r, q.Workspace, func() error { _, err := s.decideFor(w, r, q); return err })
}

// maxTest is the longest that test_alert waits, in milliseconds. A delivery is given up sooner.
const maxTest = 25_000

// testAlert answers when the test was delivered or could not be, or when the time is up.
func (s *Server) testAlert(w http.ResponseWriter, r *http.Request, req *apitype.TestAlertRequest) (*apitype.Tested, error) {
	q := &scheduler.TestAlert{Workspace: req.WorkspaceID, Name: req.Name}
	timeout := min(req.TimeoutMs, maxTest)
	if err := s.checkAlertScope(r, q.Workspace); err != nil {
		return nil, err
	}
	answer, err := s.decideFor(w, r, q)
	if err != nil {
		return nil, err
	}
	var doc apitype.Tested
	if answer.Notice != "" && timeout > 0 { // leaders of earlier builds do not name the notice
		doc = s.awaitNotice(r, answer.Notice, time.Duration(timeout)*time.Millisecond)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTime))
	return &doc, nil
}

// awaitNotice waits for the first attempt to deliver a notice. It gives no error, after which a client would have another test sent.
func (s *Server) awaitNotice(r *http.Request, id string, timeout time.Duration) (doc apitype.Tested) {
	ctx, done, err := s.lasting(r)
	if err != nil {
		return doc
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reading, err := s.State.Read(ctx, false) // has the notice, or is newer than its delivery
	if err != nil {
		return doc
	}
	_, _, _ = s.until(ctx, reading.View, func(v *state.View) (bool, error) {
		n := v.Notice(id)
		switch {
		case n == nil:
			doc.Delivered = true
		case n.Trouble != "":
			doc.Trouble = &n.Trouble
		case v.Paused():
			doc.Trouble = apitype.OrNil("no notices are sent before 'coflux resume', because the mesh was restored or recovered")
		}
		return doc != apitype.Tested{}, nil
	})
	return doc
}

func (s *Server) changeAlert(r *http.Request, workspace string, change func() error) error {
	if err := s.checkAlertScope(r, workspace); err != nil {
		return err
	}
	return change()
}

// checkAlertScope refuses a workspace that is not there. Without one, an alert is about all of them.
func (s *Server) checkAlertScope(r *http.Request, workspace string) error {
	if workspace == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	return s.checkWorkspace(ctx, r, workspace)
}
