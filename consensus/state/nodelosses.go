package state

// NodeLoss records that a node failed while it was running an execution.
type NodeLoss struct {
	// NodeName is stored because the name of a worker is deleted with its session.
	NodeName string `codec:"n"`
	// Waiting means that the execution may have been only waiting for something else.
	Waiting bool `codec:"w,omitempty"`
}

// Suspect is a call that may have caused the failure of the nodes that ran it.
type Suspect struct {
	Step string `codec:"s"`
	// NodeNames lists the nodes in the order of their loss, and At is the log time of the last loss.
	NodeNames []string `codec:"n"`
	At        int64    `codec:"a"`
}
