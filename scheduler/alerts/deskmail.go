package alerts

import (
	"encoding/json"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// DeskMail is the content of a notification from the desk.
type DeskMail struct {
	To       string `json:"to"`
	Workflow string `json:"workflow"` // the workflow's name, without the module
	// Ending completes a sentence that begins with the workflow's name.
	Ending string `json:"ending"`
	Link   string `json:"link"`
}

// CreateDeskEmails creates the emails for the runs that have ended. Like alert notifications, they
// are committed before they are sent.
func CreateDeskEmails(d *core.Decision) error {
	for _, old := range slices.Collect(d.DeskRunsNeedingEmail()) {
		mail := DeskMail{To: old.Email, Workflow: old.Target, Ending: "has ended", Link: old.Link} // nothing more is available for an archived run
		if e := auth.DeskRunRoot(d, old); e != nil {
			result := query.Outcome(&d.View, e.ID())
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
		row.NotificationID = newNotificationID(d)
		d.Put(&row)
		d.Put(&state.Notification{ID: row.NotificationID, Workspace: row.Workspace, Alert: auth.DeskAlert, CreatedAt: d.Now, Content: content})
	}
	return nil
}
