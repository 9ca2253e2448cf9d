//go:build !linux || portable

package confine

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

// limitName is the argv[0] that makes a process of this program set its own limits. The remaining
// arguments are Limits as JSON and the command.
const limitName = "coflux-limit"

// Enforced returns the limits that take effect. macOS cannot limit the memory of a process.
func (l Limits) Enforced() Limits { return Limits{CPU: l.CPU, Files: l.Files} }

// Command returns the program and arguments that run argv with the limits. macOS cannot set the
// limits of another process, so this program is re-executed, sets its own, and execs the command.
func (l Limits) Command(argv []string) (program string, args []string, err error) {
	if l.Enforced() == (Limits{}) {
		return argv[0], argv, nil
	}
	program, err = platform.Executable()
	if err != nil {
		return "", nil, err
	}
	encoded, _ := json.Marshal(l) // marshaling numbers cannot fail
	return program, append([]string{limitName, string(encoded)}, argv...), nil
}

// Main runs the command if this process was started by Limits.Command, and returns otherwise.
func Main() {
	if len(os.Args) > 0 && os.Args[0] == limitName {
		fmt.Fprintln(os.Stderr, runLimited(os.Args[1:]))
		os.Exit(exitCannotRun)
	}
}

// runLimited replaces this process with the command. It returns only if that fails.
func runLimited(args []string) error {
	var l Limits
	if len(args) < 2 || json.Unmarshal([]byte(args[0]), &l) != nil {
		return errors.New("this process is only meant to be started by coflux-node")
	}
	if err := lowerLimit(unix.RLIMIT_CPU, l.CPU, cpuGrace); err != nil {
		return fmt.Errorf("cannot limit the CPU time of %s: %w", args[1], err)
	}
	if err := lowerLimit(unix.RLIMIT_NOFILE, l.Files, 0); err != nil {
		return fmt.Errorf("cannot limit the open files of %s: %w", args[1], err)
	}
	return fmt.Errorf("cannot run %s: %w", args[1], syscall.Exec(args[1], args[1:], os.Environ()))
}

// lowerLimit lowers a soft limit of this process to value, unless that is 0. The hard limit is
// higher by grace.
func lowerLimit(resource int, value, grace int64) error {
	if value == 0 {
		return nil
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(resource, &limit); err != nil {
		return err
	}
	limit.Cur = min(uint64(value), limit.Cur)
	limit.Max = min(limit.Cur+uint64(grace), limit.Max)
	return unix.Setrlimit(resource, &limit)
}
