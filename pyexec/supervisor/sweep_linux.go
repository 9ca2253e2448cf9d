//go:build !portable

package supervisor

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// sweepStale sends SIGKILL to the processes whose boot ID is stale, and returns their number.
func sweepStale(_ string, isStale func(boot string) bool) (int, error) {
	return sweepOnce(func(pid int) bool { return bootEnvMatches(pid, isStale) })
}

// sweepBoot sends SIGKILL to the processes of one supervisor, and returns their number.
func sweepBoot(_, boot string) (int, error) { return sweepOnce(startedBy(boot)) }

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
