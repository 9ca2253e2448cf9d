package automation

const (
	ArgumentsGracePeriod = argumentsGracePeriod
	MaxUnverifiedBytes   = maxUnverifiedBytes
)

var WriteMessage = writeMessage
