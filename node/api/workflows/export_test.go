package workflows

const (
	MaxGroupRuns   = maxGroupRuns
	MaxNestedRuns  = maxNestedRuns
	MaxSubmissions = maxSubmissions
)

var (
	NewAwaitedCallsDoc = newAwaitedCallsDoc
	ParseSubmission    = parseSubmission
)
