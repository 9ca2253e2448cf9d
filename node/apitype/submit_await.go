package apitype

import "time"

const (
	// AwaitHeader asks POST /api/submit_workflow to send the outcome of a short run too. A node that
	// does so responds with LinesContentType.
	AwaitHeader = "Coflux-Await"
	// LinesContentType is that of a response with one JSON document in each line.
	LinesContentType = "application/x-ndjson"
	// SubmitAwaitTimeout is how long the node waits for that outcome. A longer run gains nothing from it,
	// and clients detect a silent node only in their usual polls.
	SubmitAwaitTimeout = 200 * time.Millisecond
)

// SubmittedOutcome is the second line of the response to a submission with AwaitHeader.
type SubmittedOutcome struct {
	AwaitedRun
	Index    uint64   `json:"index"`              // log index of the state that was read
	Warnings []string `json:"warnings,omitempty"` // of the workflow's last attempt
}
