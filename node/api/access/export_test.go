package access

const (
	LevelWarning               = levelWarning
	MaxDeskWarnings            = maxDeskWarnings
	MoreWarningsMessage        = moreWarningsMessage
	StatusUnavailable          = statusUnavailable
	WarningsUnavailableMessage = warningsUnavailableMessage
)

var (
	DeskWarnings = deskWarnings
	IsUserFacing = isUserFacing
)
