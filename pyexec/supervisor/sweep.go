package supervisor

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// BootEnv is set in the environment of every executor and its descendants. It identifies one start
// of the node.
const BootEnv = "COFLUX_BOOT"

// Sweep kills the processes left over from earlier starts of a node, that is, processes whose
// COFLUX_BOOT begins with prefix and differs from currentBoot. It returns the number killed, and an
// error if some are still alive after 5 s. Call it after locking the data directory.
func Sweep(prefix, currentBoot string) (int, error) {
	isStale := func(pid int) bool {
		return bootEnvMatches(pid, func(boot string) bool { return boot != currentBoot && strings.HasPrefix(boot, prefix) })
	}
	total := 0
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		n, err := sweepOnce(isStale)
		if err != nil {
			return total, err
		}
		if n == 0 {
			return total, nil
		}
		total = max(total, n)
		if time.Now().After(deadline) {
			return total, fmt.Errorf("%d processes from an earlier boot are still alive 5 s after SIGKILL; kill them manually", n)
		}
	}
}

// sweepOnce sends SIGKILL to each live process that matches and returns the number of matches.
func sweepOnce(match func(pid int) bool) (int, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return 0, fmt.Errorf("cannot scan for leftover processes: %w", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return 0, fmt.Errorf("cannot scan for leftover processes: %w", err)
	}
	found := 0
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil || pid == os.Getpid() || !match(pid) {
			continue
		}
		// The pidfd pins the process, which may differ from the one matched above if the pid was
		// reused.
		fd, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			continue
		}
		if match(pid) {
			found++
			unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		}
		unix.Close(fd)
	}
	return found, nil
}

// bootEnvMatches reports whether BootEnv in the process's environment satisfies match.
func bootEnvMatches(pid int, match func(boot string) bool) bool {
	dir := fmt.Sprintf("/proc/%d", pid)
	var environ []byte
	read := func() (err error) {
		environ, err = os.ReadFile(dir + "/environ")
		return err
	}
	err := read()
	if errors.Is(err, fs.ErrPermission) { // it runs as another user
		err = confine.AsOwner(dir, read)
	}
	if err != nil {
		return false
	}
	for v := range bytes.SplitSeq(environ, []byte{0}) {
		if boot, ok := strings.CutPrefix(string(v), BootEnv+"="); ok {
			return match(boot)
		}
	}
	return false
}
