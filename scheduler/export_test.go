package scheduler

const (
	Conditional       = conditional
	HousekeepingDelay = housekeepingDelay
	MinLagDuration    = minLagDuration
	SweepChunk        = sweepChunk
)

type Envelope = envelope

var (
	AdmissionOf    = admissionOf
	FormatOf       = formatOf
	Kinds          = kinds
	RequiredAccess = requiredAccess
	Wire           = wire
	WireFormats    = wireFormats
)
