//go:build !linux || portable

package supervisor

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/coflux-mesh/coflux/pyexec/platform"
	"golang.org/x/sys/unix"
)

// recordPrefix, followed by the ID of a process group, names its record in the scratch directory.
const recordPrefix = "group-"

// groupRecord lets others kill a process group after its supervisor and its watchdog have died. IDs are
// reused, so it applies only while the machine's boot and the leader's start time match.
type groupRecord struct {
	Boot        string `json:"boot"` // Settings.Boot
	MachineBoot string `json:"machineBoot"`
	Leader      int    `json:"leader"`
	Started     int64  `json:"started"`
}

func recordPath(scratch string, leader int) string {
	return filepath.Join(scratch, recordPrefix+strconv.Itoa(leader))
}

// recordGroup writes the record of a group. It needs no sync, because it is void after a restart of the
// machine.
func recordGroup(scratch, boot string, leader int) error {
	machineBoot, err := platform.BootID()
	if err != nil {
		return fmt.Errorf("identify the machine's boot: %w", err)
	}
	record := groupRecord{Boot: boot, MachineBoot: machineBoot, Leader: leader, Started: readProcesses()[leader].Started}
	data, _ := json.Marshal(record) // only strings and numbers
	return os.WriteFile(recordPath(scratch, leader), data, 0o600)
}

func forgetGroup(scratch string, leader int) { os.Remove(recordPath(scratch, leader)) }

// sweepBoot sends SIGKILL to the groups of one supervisor, and returns the number of their processes.
func sweepBoot(scratch, boot string) (int, error) {
	return sweepStale(scratch, func(other string) bool { return other == boot })
}

// sweepStale sends SIGKILL to the recorded groups whose boot ID is stale, and returns the number of
// their processes. It removes the records that no longer apply.
func sweepStale(scratch string, isStale func(boot string) bool) (found int, err error) {
	if err := checkSystem(); err != nil {
		return 0, err
	}
	machineBoot, err := platform.BootID()
	if err != nil {
		return 0, fmt.Errorf("cannot scan for leftover processes: %w", err)
	}
	names, _ := fs.Glob(os.DirFS(scratch), recordPrefix+"*") // the pattern is valid
	table := readProcesses()
	for _, name := range names {
		path := filepath.Join(scratch, name)
		var record groupRecord
		data, err := os.ReadFile(path)
		if err != nil || json.Unmarshal(data, &record) != nil || !isStale(record.Boot) {
			continue
		}
		leader, isAlive := table[record.Leader]
		isSameLeader := isAlive && leader.Started == record.Started && record.MachineBoot == machineBoot
		if !isSameLeader {
			os.Remove(path)
			continue
		}
		unix.Kill(-record.Leader, unix.SIGKILL)
		for _, p := range table {
			if p.Group == record.Leader {
				found++
			}
		}
	}
	return found, nil
}
