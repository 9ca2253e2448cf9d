package apitype

// ProjectSettings are the variables, alerts and limits that a version declares for its workspace,
// each by name.
type ProjectSettings struct {
	Env    map[string]string       `json:"env,omitempty"`
	Alerts map[string]ProjectAlert `json:"alerts,omitempty"`
	Limits map[string]ProjectLimit `json:"limits,omitempty"`
}

// ProjectAlert declares an alert. It needs either to or toSecret.
type ProjectAlert struct {
	To       string   `json:"to,omitempty"`       // workflow:MODULE/NAME
	ToSecret string   `json:"toSecret,omitempty"` // the name of a secret that holds a URL or a mail server
	Workflow string   `json:"workflow,omitempty"` // module/target; by default, all workflows
	On       []string `json:"on,omitempty"`       // the events; by default, all except disk-forecast and alive
	After    int64    `json:"after,omitempty"`    // how long a condition must last, in milliseconds
	RemindMs int64    `json:"remindMs,omitempty"` // the time between reminders of a repeated failure
}

// ProjectLimit declares a concurrency limit, a rate limit, or both.
type ProjectLimit struct {
	Limit *int   `json:"limit,omitempty"` // 0 or more
	Rate  string `json:"rate,omitempty"`  // such as 10/m
}

// SettingChange is a declared setting that a version adds, changes or removes.
type SettingChange struct {
	Kind string `json:"kind"` // variable, alert or limit
	Name string `json:"name"`
	// Action is added, changed or removed. It is adopted for a setting that was made by hand and is now
	// declared, and released for the reverse.
	Action string `json:"action"`
	// Before and After are its values, or null if it is not set. They name secrets, and never contain one.
	Before *string `json:"before"`
	After  *string `json:"after"`
}
