package state

// CommonOptions are the options that reach a step unchanged. This type, StepOptions and
// apitype.CommonOptions are converted to each other, so the compiler requires equal fields. A
// field's JSON name is the one in the HTTP API, which Python also uses in calls.
type CommonOptions struct {
	// Expires is how soon after it is due a run must start, in milliseconds; 0 = no limit.
	Expires int64 `json:"expires" codec:",omitempty"`
}

// StepOptions are CommonOptions with the names that they have in a stored Step.
type StepOptions struct {
	Expires int64 `codec:"~~~~x,omitempty"`
}
