package pyexec

import "encoding/json"

// StartRunRequest starts a run that is independent of the execution (start_run).
type StartRunRequest struct {
	Module         string              `json:"module"`
	Target         string              `json:"target"`
	Arguments      []Value             `json:"arguments"`
	IdempotencyKey string              `json:"key"`
	Transient      bool                `json:"transient"` // the key is random, and used only for this request
	KeySinceRun    bool                `json:"key_since_run"`
	Priority       *int                `json:"priority"` // nil keeps the registered priority
	Requires       map[string][]string `json:"requires"` // nil keeps the registered tags
	At             int64               `json:"at"`       // in ms since 1970; 0 means now
	Labels         map[string]string   `json:"labels"`
	Trace          string              `json:"trace"`     // as in call.Details
	Signature      string              `json:"signature"` // a state.Signature
	Tenant         string              `json:"tenant"`    // "" keeps the tenant of the execution's run
}

func onStartRun(x *execution, id int64, params json.RawMessage) error {
	var req StartRunRequest
	if err := parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "submit_error")
	x.call(func(h Caller) {
		h.StartRun(req, func(run string, err error) {
			slot.reply(map[string]string{"run_id": run}, err)
			for _, v := range req.Arguments {
				x.exec.removeValueFiles(v)
			}
		})
	})
	return nil
}

// RevokeRequest revokes Celery tasks (revoke_tasks).
type RevokeRequest struct {
	IDs       []string `json:"ids"`
	Terminate bool     `json:"terminate"`
}

func onRevokeTasks(x *execution, id int64, params json.RawMessage) error {
	var req RevokeRequest
	if err := parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cancel_error")
	x.call(func(h Caller) { h.RevokeTasks(req, func(err error) { slot.reply(struct{}{}, err) }) })
	return nil
}

func onWorkspace(x *execution, id int64, _ json.RawMessage) error {
	slot := x.exec.replies.unordered(id, "workspace_error")
	x.call(func(h Caller) { slot.reply(map[string]string{"name": h.Workspace()}, nil) })
	return nil
}
