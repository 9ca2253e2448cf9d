package pyexec

import "encoding/json"

// InspectCeleryRequest asks for a report on the Celery application (inspect_celery). Its fields and
// its reply are those of the HTTP route with that name.
type InspectCeleryRequest struct {
	Subject   string                         `json:"subject"`
	Queues    []string                       `json:"queues"`
	QueueTags map[string]map[string][]string `json:"queueTags"`
	Cursor    string                         `json:"cursor"`
}

// PurgeRequest cancels queued Celery tasks (purge_queue), like POST /api/purge_celery_queue.
type PurgeRequest struct {
	Queue  string `json:"queue"`
	Cursor string `json:"cursor"`
}

func onInspectCelery(x *execution, id int64, params json.RawMessage) error {
	var req InspectCeleryRequest
	if err := parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "inspect_error")
	x.call(func(h Caller) { h.InspectCelery(req, slot.reply) })
	return nil
}

func onPurgeCeleryQueue(x *execution, id int64, params json.RawMessage) error {
	var req PurgeRequest
	if err := parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cancel_error")
	x.call(func(h Caller) { h.PurgeCeleryQueue(req, slot.reply) })
	return nil
}
