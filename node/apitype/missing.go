package apitype

// MissingTimes is a range of consecutive due times that have had no run. Only a schedule whose runs call
// scheduled_time() has any.
type MissingTimes struct {
	Schedule string `json:"schedule"`
	Workflow string `json:"workflow"` // module/name
	// First and Last are in milliseconds. From and To are the same times in the schedule's zone, in RFC 3339.
	First  int64  `json:"first"`
	Last   int64  `json:"last"`
	From   string `json:"from"`
	To     string `json:"to"`
	Count  int    `json:"count"`  // number of times; a range counts up to 10,000
	Reason string `json:"reason"` // why the first of them was skipped
	// Merged reports that it stands for several old ranges, between which other times have had runs. It stays
	// until it is dismissed as a whole.
	Merged bool `json:"merged,omitempty"`
}

// ScheduleGaps summarizes the missing times of a schedule.
type ScheduleGaps struct {
	Workspace string `json:"workspace"` // name
	Name      string `json:"name"`
	Count     int    `json:"count"` // number of times
	Since     int64  `json:"since"` // the first of them, in ms
}

// DismissMissingRequest is the body of POST /api/dismiss_missing.
type DismissMissingRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"` // of the schedule
	First       int64  `json:"first,omitempty"`   // only the times from this one on, in ms
	Last        int64  `json:"last,omitempty"`    // only the times up to and including this one
}
