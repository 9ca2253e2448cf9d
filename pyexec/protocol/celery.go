package protocol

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

// RevokeRequest revokes Celery tasks (revoke_tasks).
type RevokeRequest struct {
	IDs       []string `json:"ids"`
	Terminate bool     `json:"terminate"`
}
