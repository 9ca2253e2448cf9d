package automation

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// Alerts lists the alerts of a workspace, plus the mesh-wide alerts if the caller may see all
// workspaces.
func Alerts(s *base.Service, w http.ResponseWriter, r *http.Request) ([]apitype.Alert, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	return NewAlertDocs(s, r, snap.View, id), nil
}

func NewAlertDocs(s *base.Service, r *http.Request, v *state.View, workspace string) []apitype.Alert {
	docs := []apitype.Alert{}
	for a := range v.Alerts() {
		if a.Workspace != workspace && (a.Workspace != "" || !base.PrincipalFromContext(r.Context()).CanAccessAll("")) {
			continue
		}
		doc := apitype.Alert{WorkspaceID: apitype.OrNil(a.Workspace), Name: a.Name, Workflow: apitype.OrNil(a.Workflow), On: a.On, After: base.TimeOrNil(a.After),
			To: displayDestination(s, a), CreatedAt: a.CreatedAt, SentAt: base.TimeOrNil(a.SentAt), Trouble: apitype.OrNil(a.LastError), RemindMs: a.Remind}
		doc.Deployment = a.Deployment
		if a.MutedUntil > base.MeshTime(v) {
			doc.MutedUntil = a.MutedUntil
		}
		docs = append(docs, doc)
	}
	return docs
}

func displayDestination(s *base.Service, a *state.Alert) string {
	if handler := cmp.Or(a.FailureHandler, a.Handler); handler != "" {
		return "workflow:" + handler
	}
	if a.ToSecret != "" {
		return "secret " + a.ToSecret
	}
	plaintext, err := s.Secrets.Open(a.Workspace, AlertSecret(a.Name), a.To)
	if err != nil {
		return "(cannot be read: " + err.Error() + ")"
	}
	destination, err := notify.Parse(plaintext)
	if err != nil {
		return "(invalid destination)"
	}
	return destination.String()
}

// AlertSecret returns the name under which the destination of an alert is encrypted.
func AlertSecret(name string) string { return "alert " + name }

func CreateAlert(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateAlertRequest) error {
	q := &alerts.PutAlert{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name,
		Workflow: req.Workflow, After: req.After, On: req.On, Remind: req.RemindMs}
	if q.On == nil {
		q.On = alerts.DefaultKinds(q.Workflow)
	}
	var destination notify.Address
	if !b.Failed("to") {
		var err error
		if destination, err = notify.Parse(req.To); err != nil {
			b.Reject("to", "invalid", err.Error())
		}
		q.ToWorkflow = destination.IsWorkflow()
	}
	if err := b.Err(); err != nil {
		return err
	}
	q.To = s.Secrets.Seal(q.Workspace, AlertSecret(q.Name), req.To)
	if err := q.Check(); err != nil {
		return err
	}
	return changeAlert(s, r, q.Workspace, func() error {
		if err := checkAlertTargets(r.Context(), s, q, destination); err != nil {
			return err
		}
		_, err := s.DecideOnce(w, r, q, &q.RequestID)
		return err
	})
}

func DeleteAlert(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeleteAlertRequest) error {
	q := &alerts.DeleteAlert{Workspace: req.WorkspaceID, Name: req.Name}
	return changeAlert(s, r, q.Workspace, func() error { _, err := s.DecideAsCaller(w, r, q); return err })
}

func MuteAlert(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.MuteAlertRequest) error {
	q := &alerts.MuteAlert{Workspace: req.WorkspaceID, Name: req.Name, For: req.ForMs}
	return changeAlert(s, r, q.Workspace, func() error { _, err := s.DecideAsCaller(w, r, q); return err })
}

// maxTestWaitMs is the longest that test_alert waits, in milliseconds. A delivery attempt times out
// sooner.
const maxTestWaitMs = 25_000

// SendTestAlert responds once the test notification has been delivered or has failed, or when the
// timeout expires.
func SendTestAlert(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.TestAlertRequest) (*apitype.Tested, error) {
	q := &alerts.TestAlert{Workspace: req.WorkspaceID, Name: req.Name}
	timeout := min(req.TimeoutMs, maxTestWaitMs)
	if err := checkAlertScope(s, r, q.Workspace); err != nil {
		return nil, err
	}
	if err := checkStoredDestination(r.Context(), s, q.Workspace, q.Name); err != nil {
		return nil, err
	}
	reply, err := s.DecideAsCaller(w, r, q)
	if err != nil {
		return nil, err
	}
	var doc apitype.Tested
	if timeout > 0 {
		doc = awaitNotification(s, r, reply.NotificationID, time.Duration(timeout)*time.Millisecond)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	return &doc, nil
}

// awaitNotification waits for the first delivery attempt of a notification. It returns no error,
// because an error would make the client send another test.
func awaitNotification(s *base.Service, r *http.Request, id string, timeout time.Duration) (doc apitype.Tested) {
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return doc
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	snap, err := s.State.Read(ctx, false) // contains the notification, unless already delivered
	if err != nil {
		return doc
	}
	_, _, _ = runs.WaitUntil(ctx, s, snap.View, func(v *state.View) (bool, error) {
		n := v.Notification(id)
		switch {
		case n == nil:
			doc.Delivered = true
		case n.LastError != "":
			doc.Trouble = &n.LastError
		case v.Paused():
			doc.Trouble = apitype.OrNil("no notifications are sent until you run 'coflux resume', because the mesh was restored or recovered")
		}
		return doc != apitype.Tested{}, nil
	})
	return doc
}

func changeAlert(s *base.Service, r *http.Request, workspace string, change func() error) error {
	if err := checkAlertScope(s, r, workspace); err != nil {
		return err
	}
	return change()
}

// checkAlertScope refuses a workspace that does not exist. An alert without a workspace covers all
// workspaces.
func checkAlertScope(s *base.Service, r *http.Request, workspace string) error {
	if workspace == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	return s.CheckWorkspace(ctx, r, workspace)
}
