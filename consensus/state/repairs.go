package state

// Repair is what a person has done to a step in one attempt. Execution.CreatedBy names the person.
type Repair struct {
	// HandedIn says that the result was given by hand, and no code has run.
	HandedIn bool `codec:"h,omitempty"`
	// Former are the arguments that were replaced. One that was added has no value.
	Former []Argument `codec:"a,omitempty"`
	Note   string     `codec:"n,omitempty"`
}

// Argument is one of a step, with its position from 0.
type Argument struct {
	Index int   `codec:"i"`
	Value Value `codec:"v"`
}

// Added tells of one in Repair.Former that the step did not have it before.
func (a Argument) Added() bool { return len(a.Value.Data) == 0 && a.Value.BlobKey == "" }
