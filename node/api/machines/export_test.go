package machines

const NameReuseWindow = nameReuseWindow

var AddStuckRuns = addStuckRuns
