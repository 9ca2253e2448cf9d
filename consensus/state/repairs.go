package state

// Repair records a manual change to a step in one attempt. Execution.CreatedBy names the user.
type Repair struct {
	// ResultProvided means that the result was supplied manually, and no code ran.
	ResultProvided bool `codec:"h,omitempty"`
	// OldArguments holds the previous values of the arguments that were replaced. An argument that
	// was added has no value.
	OldArguments []Argument `codec:"a,omitempty"`
	Note         string     `codec:"n,omitempty"`
}

// Argument is an argument of a step, with its zero-based position.
type Argument struct {
	Index int   `codec:"i"`
	Value Value `codec:"v"`
	// Name selects the argument of a request in place of Index, which is then -1.
	Name string `codec:"n,omitempty"`
}

// Added reports whether an argument in Repair.OldArguments was absent before the repair.
func (a Argument) Added() bool { return len(a.Value.Data) == 0 && a.Value.BlobKey == "" }
