package apitype

// CommonOptions are the options that have the same form in a Python manifest, a [Definition], a
// submission and a [Configuration]. Nodes copy them as a whole.
type CommonOptions struct {
	Expires int64 `json:"expires,omitempty"` // cancel a run that has not started this many ms after it was due
}
