//go:build e2e

package portable

import (
	"bytes"
	"cmp"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const (
	// hiddenProcfs is where only the emulations of macOS's calls, and these tests, find procfs.
	hiddenProcfs = "/proc/.kernel"
	// namespaceVariable holds an empty directory in the tests that run in their own mount namespace.
	namespaceVariable = "COFLUX_TEST_MOUNT_POINT"
	macOSOpenFiles    = 256
)

// resembleMacOS hides /proc, /sys and Python's Linux-only names from the tests and their processes.
func resembleMacOS() {
	e2e.EnterSandbox()
	if mountPoint := os.Getenv(namespaceVariable); mountPoint == "" {
		restartInNamespace()
	} else if err := hideKernelFiles(mountPoint); err != nil {
		log.Print("cannot hide /proc: ", err)
	}
	os.Setenv("PYTHONPATH", e2e.Source("pyexec/sdk/tests/macos"))
}

// restartInNamespace runs the tests in a private mount namespace, and exits. It returns if this
// machine does not allow that.
func restartInNamespace() {
	var files syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files)
	files.Cur = macOSOpenFiles // Go programs raise it, but not for their children
	if err := cmp.Or(err, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)); err != nil {
		log.Fatal(err)
	}
	mountPoint, err := os.MkdirTemp("", "coflux-mount-")
	if err != nil {
		log.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), namespaceVariable+"="+mountPoint), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if user, group := os.Geteuid(), os.Getegid(); user != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: user, HostID: user, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: group, HostID: group, Size: 1}}
		cmd.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
	}
	runtime.LockOSThread() // for Pdeathsig
	err = cmd.Run()
	_ = os.Remove(mountPoint)
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	log.Print("cannot create a mount namespace: ", err)
}

// hideKernelFiles empties /sys, and leaves only self/exe in /proc. /dev/fd keeps working.
func hideKernelFiles(mountPoint string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	devices, deviceLinks := map[string]string{}, map[string]string{"fd": hiddenProcfs + "/self/fd", "ptmx": "pts/ptmx"}
	for _, name := range []string{"null", "zero", "random", "urandom", "pts", "shm"} { // glibc's semaphores need shm
		devices[name] = "/dev/" + name
	}
	for fd, name := range []string{"stdin", "stdout", "stderr"} {
		deviceLinks[name] = "fd/" + strconv.Itoa(fd)
	}
	if err := replaceDirectory("/proc", mountPoint, map[string]string{".kernel": "/proc"}, map[string]string{"self/exe": hiddenProcfs + "/self/exe"}); err != nil {
		return err
	}
	if err := replaceDirectory("/dev", mountPoint, devices, deviceLinks); err != nil {
		return err
	}
	return replaceDirectory("/sys", mountPoint, nil, nil)
}

// replaceDirectory mounts a directory over target that has only these bind mounts and symlinks.
func replaceDirectory(target, mountPoint string, mounts, links map[string]string) error {
	if err := unix.Mount("tmpfs", mountPoint, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	for name, source := range mounts {
		path := filepath.Join(mountPoint, name)
		info, err := os.Stat(source)
		if err == nil && info.IsDir() {
			err = os.Mkdir(path, 0o755)
		} else if err == nil {
			err = os.WriteFile(path, nil, 0o644)
		}
		if err := cmp.Or(err, unix.Mount(source, path, "", unix.MS_BIND|unix.MS_REC, "")); err != nil {
			return err
		}
	}
	for name, source := range links {
		path := filepath.Join(mountPoint, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(source, path)); err != nil {
			return err
		}
	}
	return unix.Mount(mountPoint, target, "", unix.MS_MOVE, "")
}

func isProcfsHidden() bool {
	_, err := os.Stat(hiddenProcfs)
	return err == nil
}

// liveProcesses does not use platform.Processes, which this program has only with the tag portable.
func liveProcesses(t *testing.T) (processes []process) {
	procfs := "/proc"
	if isProcfsHidden() {
		procfs = hiddenProcfs
	}
	files, err := filepath.Glob(procfs + "/[0-9]*/stat")
	must(t, err)
	for _, file := range files {
		stat, err := os.ReadFile(file)
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if err != nil || fields[0] == "Z" || fields[0] == "X" {
			continue
		}
		var p process
		p.pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(file)))
		p.parent, _ = strconv.Atoi(fields[1])
		p.group, _ = strconv.Atoi(fields[2])
		p.started, _ = strconv.ParseInt(fields[19], 10, 64)
		processes = append(processes, p)
	}
	return processes
}

// The other tests also pass where nothing is hidden, so only this one makes the shard incomplete.
func TestTasksSeeNoKernelFiles(t *testing.T) {
	t.Parallel()
	if !isProcfsHidden() {
		t.Skip("needs the permission to create a mount namespace")
	}
	n := startNode(t)
	n.ExpectResult(e2e.SubmitNoWait(n, "flows/kernel_files"), `["/proc/self/exe"]`)
}
