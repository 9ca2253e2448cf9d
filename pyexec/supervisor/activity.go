package supervisor

// Activity is what a process and its descendants are using at the moment.
type Activity struct {
	Memory     int64 `json:"memory,omitempty"`    // bytes
	CPUPercent int64 `json:"cpu,omitempty"`       // of one CPU
	WriteRate  int64 `json:"writeRate,omitempty"` // bytes per second
}
