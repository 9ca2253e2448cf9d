package monitoring

const MaxOverviewEntries = maxOverviewEntries

var (
	DayBefore        = dayBefore
	NewUnknownEffect = newUnknownEffect
)
