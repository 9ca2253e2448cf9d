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
	Kinds          = kinds
	RequiredAccess = requiredAccess
	Wire           = wire
)
