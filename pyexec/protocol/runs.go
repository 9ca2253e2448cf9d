package protocol

// StartRunRequest starts a run that is independent of the execution (start_run).
type StartRunRequest struct {
	Module         string              `json:"module"`
	Target         string              `json:"target"`
	Arguments      []Value             `json:"arguments"`
	IdempotencyKey string              `json:"key"`
	Transient      bool                `json:"transient"` // the key is random, and used only for this request
	KeySinceRun    bool                `json:"key_since_run"`
	Priority       *int                `json:"priority"` // nil keeps the registered priority
	Requires       map[string][]string `json:"requires"` // nil keeps the registered tags
	At             int64               `json:"at"`       // in ms since 1970; 0 means now
	Labels         map[string]string   `json:"labels"`
	Trace          string              `json:"trace"`     // as in call.Details
	Signature      string              `json:"signature"` // a state.Signature
	Tenant         string              `json:"tenant"`    // "" keeps the tenant of the execution's run
}
