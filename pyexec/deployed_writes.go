package pyexec

import "github.com/coflux-mesh/coflux/pyexec/workdir"

// logDeployedWrites logs the files that were written beside the execution's deployed code while it
// ran. x.mu must be held.
func (x *execution) logDeployedWrites() {
	if x.exec == nil || x.killed.Load() || x.job.Code == "" {
		return
	}
	names := x.pool.dirs.writes.WrittenSince(x.codebase.py.dir, x.startedAt, x.job.Run)
	if len(names) == 0 {
		return
	}
	text := "This step, or one that ran at the same time, wrote " + workdir.ListFiles(names) + " beside the deployed code. The next deploy drops such files, and other nodes do not have them. " +
		"Write to a directory outside of the project, or to the working directory and return coflux.asset(path)."
	x.host.Log(logWarning, &text, nil)
}
