package definition

// ExecutorTask is the name of the task that runs the calls of a coflux.Executor inside a run. The
// Python package provides it in every module, and lists of targets omit it.
const ExecutorTask = "_executor_call"
