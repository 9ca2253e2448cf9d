//go:build !portable

package confine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// runAsName is the argv[0] that makes a process of this program switch to another user. The
// remaining arguments are a RunAs as JSON and the command.
const runAsName = "coflux-run-as"

// RunAs describes how a command runs as another user. This program is re-executed, drops every
// privilege that the user does not have, applies the settings that only it can apply, and execs the
// command. User code therefore never runs in a process with this program's privileges.
type RunAs struct {
	User   *User  `json:"user"`
	Parent int    `json:"parent,omitempty"` // the command is killed when this pid exits; 0 for none
	Files  int    `json:"files"`            // number of descriptors it inherits
	Nice   int    `json:"nice,omitempty"`
	OOM    int    `json:"oom,omitempty"` // its oom_score_adj
	Limits Limits `json:"limits"`
}

// Command returns the program and arguments that run argv as described by r.
func (r RunAs) Command(argv []string) (program string, args []string) {
	encoded, _ := json.Marshal(r) // marshaling numbers and strings cannot fail
	return "/proc/self/exe", append([]string{runAsName, string(encoded)}, argv...)
}

// Main runs the command if this process was started by RunAs, and returns otherwise.
func Main() {
	if len(os.Args) > 0 && os.Args[0] == runAsName {
		fmt.Fprintln(os.Stderr, run(os.Args[1:]))
		os.Exit(exitCannotRun)
	}
}

// Command returns a command that runs as the user, without this program's secrets.
func (u *User) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(Environ(), u.Environment()...)
	if u != nil && u.SafeEnv {
		cmd.Env = append(SafeEnviron(), u.Environment()...)
	}
	if u != nil {
		cmd.Path, cmd.Args = RunAs{User: u, Files: 3}.Command(append([]string{program}, args...))
	}
	return cmd
}

// run turns this process into the one that a RunAs describes. It returns only if that fails.
func run(args []string) error {
	runtime.LockOSThread() // the settings below are per thread, and only the thread that calls exec survives
	var r RunAs
	if len(args) < 2 || json.Unmarshal([]byte(args[0]), &r) != nil || r.User == nil {
		return errors.New("this process is only meant to be started by coflux-node")
	}
	if r.Parent != 0 {
		unix.Setpriority(unix.PRIO_PROCESS, 0, r.Nice)
		os.WriteFile("/proc/self/oom_score_adj", []byte(strconv.Itoa(r.OOM)), 0)
	}
	err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}) // an execution's memory contains its secrets
	if err == nil {
		err = r.User.become()
	}
	if err != nil {
		return fmt.Errorf("cannot switch to user %s: %w", r.User.Name, err)
	}
	if r.Parent != 0 { // set the parent death signal only now, because changing the user resets it
		if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil || os.Getppid() != r.Parent {
			return errors.New("the supervisor has exited")
		}
	}
	if err := closeFrom(r.Files); err != nil {
		return fmt.Errorf("cannot close inherited descriptors for a process of user %s: %w", r.User.Name, err)
	}
	r.Limits.Apply(0)
	return fmt.Errorf("user %s cannot run %s: %w", r.User.Name, args[1], syscall.Exec(args[1], args[1:], os.Environ()))
}

// closeFrom marks all descriptors from first on as close-on-exec. This program may have inherited
// descriptors that it does not track.
func closeFrom(first int) error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, e := range entries {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd >= first {
			syscall.CloseOnExec(fd)
		}
	}
	return err
}

// become permanently switches this process to the user, and drops every privilege that the user
// does not have.
func (u *User) become() error {
	if err := syscall.Setgroups(u.Groups); err != nil {
		return err
	}
	if err := syscall.Setresgid(u.GID, u.GID, u.GID); err != nil {
		return err
	}
	if err := syscall.Setresuid(u.UID, u.UID, u.UID); err != nil {
		return err
	}
	// Capabilities survive a switch from one non-root user to another.
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return err
	}
	header, none := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capset(&header, &none[0]); err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	ruleset, err := NewRuleset()
	if err != nil || ruleset < 0 {
		return nil // an old kernel
	}
	defer unix.Close(ruleset)
	if _, _, e := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, uintptr(ruleset), 0, 0); e != 0 {
		return e
	}
	return nil
}
