package apitype

// RevokeTasksRequest is the body of POST /api/revoke_tasks.
type RevokeTasksRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	TaskIDs     []string `json:"taskIds"`             // 1 to 20 values of the label celery_id
	Terminate   bool     `json:"terminate,omitempty"` // also cancel tasks that are running
}
