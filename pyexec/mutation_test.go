package pyexec

import (
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/mutation"
)

// TestDetectsMutations checks that the tests catch the planted bugs.
func TestDetectsMutations(t *testing.T) { mutationSuite.CheckCaught(t) }

// TestMutationsNamePassingTests runs the tests that catch the bugs, without the bugs.
func TestMutationsNamePassingTests(t *testing.T) { mutationSuite.CheckPass(t) }

// TestMutationsMatchSource fails when a mutation no longer matches the source code.
func TestMutationsMatchSource(t *testing.T) { mutationSuite.CheckSource(t) }

func TestMutationsCompile(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes seconds: set COFLUX_SLOW=1")
	}
	mutationSuite.CheckTypes(t)
}

var mutationSuite = mutation.Suite{
	Packages: []string{"./pyexec", "./pyexec/supervisor"},
	Env:      []string{"COFLUX_SLOW=1"}, // some bugs are only caught by the slow cases of a test
	Bugs:     mutations,
}

// mutations are the planted bugs, each with the tests that must catch it.
var mutations = []mutation.Bug{
	{
		"a refusal after the last request is lost",
		"EveryOutcome",
		"pyexec/sdk/coflux/_runtime/_executing/_execute.py",
		"        context.pending.settle()\n",
		"",
	},
	{
		"errors are retried regardless of the filter",
		"EveryOutcome",
		"pyexec/sdk/coflux/_runtime/_reporting/_traceback.py",
		"    if retryable is not None:\n",
		"    if False:\n",
	},
	{"a stream's files are deleted when the process exits", "FilesOutliveTheirProcess", "pyexec/execution.go", "x.exec.hold(nil)", "func() {}"},
	{"a result's files are deleted when the process exits", "ValueFileCleanup", "pyexec/executor.go", "held := e.fileHolds\n", "held := 0\n"},
	{"files of third-party adapters are not cleaned up", "ValueFileCleanup", "pyexec/fragment.go", "strings.HasPrefix(name, \"coflux_\")", "strings.HasPrefix(name, \"_\")"},
	{"long lines are not limited", "FloodsAreBounded", "pyexec/executor.go", "maxOutputLine = 64 << 10 ", "maxOutputLine = 1 << 30 "},
	{"output is buffered without backpressure", "Backpressure", "pyexec/executor.go", "e.out.OnLine = func(line []byte) { e.onOutput(1, line) }", "e.out.OnLine = func(line []byte) { line = bytes.Clone(line); go e.onOutput(1, line) }"},
	{
		"a forked child acts as the execution",
		"UnusualExits",
		"pyexec/sdk/coflux/_runtime/_executing/_execute.py",
		"            _shutdown.exit_process()",
		"            pass",
	},
	{
		"a forked child's failure is reported as the execution's",
		"UnusualExits",
		"pyexec/sdk/coflux/_runtime/_executing/_execute.py",
		"        if os.getpid() != channel.pid:\n            raise\n",
		"",
	},
	{"fencing waits for the grace period", "FenceEndsGracePeriods", "pyexec/supervisor/server.go", "\ts.grace.removeAll()\n", ""},
	{"the supervisor does not check leases", "LeasesExpireIndividually", "pyexec/supervisor/leases.go", "s.aliveUntil > 0 && len(s.leases) > 0", "false"},
	{"other sessions outlive a slow death", "SlowDeath", "pyexec/supervisor/descendants.go", "m.hasJob && m.isKilled", "m.hasJob && !m.hasJob"},
	{
		"a paused task is not searched for locks",
		"LockHolderIsKilled",
		"pyexec/supervisor/pause.go",
		"p.lock = findLock(roots)",
		"p.lock = findLock(nil)",
	},
	{
		"HTTP counts as a database",
		"ExecutionWithoutLocksStaysPaused",
		"pyexec/supervisor/locks_linux.go",
		"statusFlags(info)&httpMark != 0",
		"statusFlags(info) < 0",
	},
	{
		"the supervisor leaves its main thread",
		"LockHolderIsKilled",
		"pyexec/supervisor/main.go",
		"== processName {\n\t\truntime.LockOSThread()",
		"== processName {",
	},
	{"a task in vfork cannot be paused", "PauseWhileSubprocessStarts", "pyexec/supervisor/freeze_linux.go", " || isInVfork(tid))", ")"},
	{"there is no grace period", "GracePeriodIsHonored", "pyexec/termination.go", "{ e.proc.Terminate() }", "{ e.proc.Kill() }"},
	{
		"a swallowed interruption is not raised again",
		"InterruptUnwinds",
		"pyexec/sdk/coflux/_runtime/_stopping/_unwind.py",
		"    _reraise.watch(frames, Interrupted)\n",
		"",
	},
	{"an interruption ignores the user's SIGTERM handler", "InterruptUnwinds", "pyexec/supervisor/interrupt.go", "if signals.handlesSIGTERM() {", "if false {"},
	{"the grace period never expires", "GracePeriodExpires", "pyexec/supervisor/grace.go", "func() { s.kill(id) })\n\t\t\tunix.Kill(-pid", "func() {})\n\t\t\tunix.Kill(-pid"},
	{"the process group gets no grace period", "GracePeriodIsHonored", "pyexec/supervisor/reap_linux.go", "!s.grace.active(id) && !s.grantGrace(id, info.killed())", "(s.grace.active(id) || !s.grantGrace(id, info.killed()))"},
	{"signals are ignored in executors", "SubprocessesCanBeTerminated", "pyexec/supervisor/main.go", "signal.Notify(make(chan os.Signal, 1), ", "signal.Ignore("},
	{"spawned executors have no limits", "Limits", "pyexec/supervisor/start_linux.go", "		limits.Apply(pid)\n", ""},
	{"forked executors have no limits", "Limits", "pyexec/supervisor/forkserver_linux.go", "		s.Limits.Apply(pid)\n", ""},
	{"changes without a file system event are missed", "WatchDetectsFileReplacement", "pyexec/watch.go", "			changed = s.scan()\n", ""},
	{"environments share executors", "SeveralEnvironments", "pyexec/forkserver.go", "		if fs.py == py {\n", "		if fs.py != nil {\n"},
	{"modified directories are reused", "WorkingDirectories", "pyexec/workdir/workdir.go",
		", ctim: st.Ctim, mtim: st.Mtim", ""},
	{"nothing is preloaded", "ImportedOnce", "pyexec/forkserver.go", "if fs.state == serverUp || len(fs.idle) > 0 || fs.isComingUp() {", "if false {"},
	{"calls do not wait for a fork server", "CallsWaitForForkServer", "pyexec/forkserver.go", " || fs.isComingUp()", ""},
	{"forked executors share file offsets", "ImportedOnce", "pyexec/sdk/coflux/_runtime/_fork_server.py", "        if self._kept_fds:\n", "        if False:\n"},
	{"forked executors have no process group", "ForkedMatchesSpawned", "pyexec/supervisor/forkserver_linux.go", "		unix.Setpgid(pid, pid) //", "		//"},
	{"forked executors keep their fork server's marker", "NothingIsLeftBehind", "pyexec/supervisor/forkserver_linux.go", "		setMark(pid, markOf(s.Boot, id))\n", ""},
	{"orphans are not listed", "NothingIsLeftBehind", "pyexec/supervisor/children_linux.go", "\t\t\tpids, pid = append(pids, pid), 0\n", "\t\t\tpid = 0\n"},
	{
		"processes forked by user code keep stale threads",
		"ExecutorThreads",
		"pyexec/sdk/coflux/_runtime/_forking/_fork_safety.py",
		"        handler.__code__ = code",
		"        pass",
	},
	{
		"a module that starts threads is treated as fork-safe",
		"ForkUnsafeModules",
		"pyexec/sdk/coflux/_runtime/_forking/_fork_safety.py",
		"    if _thread._count() > 0:",
		"    if False:",
	},
	{"unrelated file descriptors stay open", "ForkedMatchesSpawned", "pyexec/sdk/coflux/_runtime/_fork_server.py", "        os.closerange(low, max(highest, self._max_fd) + 1)\n", ""},
	{"old code stays imported", "ReloadReplacesForkServers", "pyexec/forkserver.go", "\tfs.closed = true\n\tss.stopServer(fs, serverOff)\n", "\tfs.closed = true\n"},
	{"cgroups are leaked", "NoCgroups", "pyexec/confine/cgroup.go", "\t\t\tos.Remove(dir)\n\t\t\treturn Group{}, err", "\t\t\treturn Group{}, err"},
	{"an execution's processes do not share a memory limit", "NoCgroups", "pyexec/executor.go", "\t\te.confine(x)\n", ""},
	{"deployed code is served before it is imported", "DeployedCodeIsImportedBeforeItServes", "pyexec/forkserver.go", "&& slices.ContainsFunc(servers, isStarting)", "&& slices.ContainsFunc(servers, isStarting) && false"},
	{"a late message stops the next execution in a reused process", "LateMessagesForReusedProcesses", "pyexec/reuse.go", "\tcurrent := e.execution == x\n", "\tcurrent := true\n"},
	{"an execution inherits a lease", "LateMessagesForReusedProcesses", "pyexec/reuse.go", "if e.execution != x || e.history.leased", "if e.history.leased"},
	{
		"a call's subprocesses survive into the next call",
		"ReusedProcessesLeaveNoOrphans",
		"pyexec/sdk/coflux/_runtime/_executing/_reuse.py",
		"return reaped != self._reaped_counter",
		"return False",
	},
	{"unchanged code is treated as new", "ReloadReplacesForkServers", "pyexec/discover.go", "case served && f.digest != \"\" && f.digest == last.digest:", "case false:"},
	{"an old bundle gets the current defaults", "DefaultsOfDeployedCode", "pyexec/catalog.go",
		"\tpy.keepDeployedDefaults()\n", ""},
	{"a default Prompt shares its answer", "DefaultsOfDeployedCode", "pyexec/sdk/coflux/_prompt.py",
		"reuse_answer = _shared_answers_are_default()", "reuse_answer = True"},
}
