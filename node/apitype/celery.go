package apitype

import "encoding/json"

// RevokeTasksRequest is the body of POST /api/revoke_tasks.
type RevokeTasksRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	TaskIDs     []string `json:"taskIds"`             // 1 to 20 values of the label celery_id
	Terminate   bool     `json:"terminate,omitempty"` // also cancel tasks that are running
}

// InspectCeleryRequest is the body of POST /api/inspect_celery.
type InspectCeleryRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	// Subject is workers, registered or queues to describe the workers; scheduled, reserved or active to
	// list tasks; or queued to count them.
	Subject   string                         `json:"subject" check:"text"`
	Queues    []string                       `json:"queues,omitempty"`    // the queues to count, or to report besides the registered ones
	QueueTags map[string]map[string][]string `json:"queueTags,omitempty"` // the tags of each queue, instead of the registered ones
	Cursor    string                         `json:"cursor,omitempty"`    // next of the previous page
}

// PurgeCeleryQueueRequest is the body of POST /api/purge_celery_queue.
type PurgeCeleryQueueRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Queue       string `json:"queue" check:"text"`
	Cursor      string `json:"cursor,omitempty"` // next of the previous page
	Idempotent
}

// CeleryReport is one page of a report on a Celery application.
type CeleryReport struct {
	Workers []CeleryWorker `json:"workers"` // only on the first page
	Tasks   []CeleryTask   `json:"tasks"`
	Count   int            `json:"count"`          // the tasks that this page has listed, counted or purged
	Next    string         `json:"next,omitempty"` // the cursor of the next page, if there is one
}

// CeleryWorker is a node or worker that serves a Celery application.
type CeleryWorker struct {
	Name      string   `json:"name"`
	Slots     int      `json:"slots"`
	StartedAt int64    `json:"startedAt"`
	Queues    []string `json:"queues,omitempty"`    // those that it takes tasks from, for the subjects queues and queued
	Workflows []string `json:"workflows,omitempty"` // its tasks as module/name, for the subject registered
}

// CeleryTask is a Celery task that has not finished.
type CeleryTask struct {
	ID        string            `json:"id"`       // the label celery_id, or else the ID of the run
	Workflow  string            `json:"workflow"` // as module/name
	Queue     string            `json:"queue"`
	Worker    string            `json:"worker,omitempty"`
	At        int64             `json:"at"`              // when it was assigned, or else when it is due
	Arguments []json.RawMessage `json:"arguments"`       // the data of the run's arguments, with secrets masked
	Retry     json.RawMessage   `json:"retry,omitempty"` // the data of the checkpoint that describes its retry
}
