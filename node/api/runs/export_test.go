package runs

const (
	MaxAwaited       = maxAwaited
	MaxQuestionFiles = maxQuestionFiles
)

var (
	NewRunDoc        = newRunDoc
	NewRunWatch      = newRunWatch
	RequiredTags     = requiredTags
	StepDependencies = stepDependencies
)
