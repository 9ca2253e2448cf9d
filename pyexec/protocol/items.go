package protocol

// ItemRequest marks a call for a map item that was previously part of a batch. Its fields mirror
// calls.ItemCall.
type ItemRequest struct {
	Batch      string       `json:"batch"`
	Index      int          `json:"index"`
	Failure    *ItemFailure `json:"failure"`
	Unrecorded bool         `json:"unrecorded"`
	Retried    bool         `json:"retried"`
	Retries    *ItemFailure `json:"retries"`
}

// ItemFailure describes the failure of an item, as recorded in the result of its batch.
type ItemFailure struct {
	Status string `json:"status"`
	Error  struct {
		Exception
		Location string `json:"where"`
	} `json:"error"`
}

// Result returns the failure as the result of an execution. For a timeout, Error has the message.
func (f *ItemFailure) Result() Result {
	failure := f.Error.ToError()
	failure.Location = f.Error.Location
	failure.Crashed = f.Status == StatusCrashed
	return Result{Error: failure, Timeout: f.Status == StatusTimeout}
}
