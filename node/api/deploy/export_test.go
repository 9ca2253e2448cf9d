package deploy

var (
	ScheduleChanges = scheduleChanges
	TriggerChanges  = triggerChanges
)
